sandbox:
  memory_bytes: 1024
