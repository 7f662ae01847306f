store: "memory:x"
