sandbox:
  files: 3
