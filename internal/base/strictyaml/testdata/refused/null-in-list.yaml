parts:
  - names: [a, null]
