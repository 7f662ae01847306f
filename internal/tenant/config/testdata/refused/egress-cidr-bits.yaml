egress:
  allow_cidrs:
    - 127.0.0.0/8
    - 10.1.2.3/8
