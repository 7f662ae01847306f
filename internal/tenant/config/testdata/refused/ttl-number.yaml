catalogue: {ttl: 300}
