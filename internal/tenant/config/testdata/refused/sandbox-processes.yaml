sandbox:
  processes: -1
