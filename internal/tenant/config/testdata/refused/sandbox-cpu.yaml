sandbox:
  cpu: 1ms
