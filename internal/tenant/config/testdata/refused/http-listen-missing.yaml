http: {tokens: t}
