share: 1e999
