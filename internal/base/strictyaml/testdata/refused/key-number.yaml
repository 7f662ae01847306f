tags:
  1: a
