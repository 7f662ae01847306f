sandbox:
  output_bytes: 100000000
