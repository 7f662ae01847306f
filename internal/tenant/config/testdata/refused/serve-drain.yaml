serve: {drain: 0s}
