catalogue: {ttl: 0s}
tenants: {"*": {}}
model: {api: bedrock}
