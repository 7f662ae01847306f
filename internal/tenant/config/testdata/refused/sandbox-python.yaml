sandbox:
  python: /opt/python3
