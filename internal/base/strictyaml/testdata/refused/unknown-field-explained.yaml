parts:
  - names: [a]
    color: red
