sandbox:
  python: python3
