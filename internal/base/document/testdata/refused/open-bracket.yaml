name: a
parts: [
