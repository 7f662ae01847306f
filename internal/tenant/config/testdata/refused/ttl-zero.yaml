catalogue: {ttl: 0s}
