catalog: {ttl: 5m}
