http: {listen: localhost, tokens: t}
