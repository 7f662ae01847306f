sandbox:
  network: true
