tags: {k}
