store: in-memory
