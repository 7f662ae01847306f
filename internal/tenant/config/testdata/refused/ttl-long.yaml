catalogue: {ttl: 25h}
