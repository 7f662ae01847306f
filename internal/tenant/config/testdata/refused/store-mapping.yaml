store: {memory: true}
