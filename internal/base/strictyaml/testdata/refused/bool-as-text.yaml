name: true
