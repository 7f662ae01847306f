sandbox:
  calls: -5
