tags:
  k: a
  k: b
