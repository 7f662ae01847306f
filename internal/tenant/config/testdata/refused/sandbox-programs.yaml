sandbox:
  programs: 2000000
