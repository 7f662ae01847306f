wait: 5
