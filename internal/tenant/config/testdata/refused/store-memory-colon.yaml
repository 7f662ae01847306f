store: memory:
