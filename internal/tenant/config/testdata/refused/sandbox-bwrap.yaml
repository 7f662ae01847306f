sandbox:
  bwrap: bwrap
