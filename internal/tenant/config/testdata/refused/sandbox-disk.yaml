sandbox:
  disk_bytes: 1
