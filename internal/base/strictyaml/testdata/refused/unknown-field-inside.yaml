parts:
  - names: [a]
    innner: null
