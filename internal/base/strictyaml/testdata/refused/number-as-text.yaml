name: 12
