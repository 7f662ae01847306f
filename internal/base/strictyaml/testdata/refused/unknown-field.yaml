name: x
flavour: 3
