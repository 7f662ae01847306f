name: 1e3
