tags: {a: null}
