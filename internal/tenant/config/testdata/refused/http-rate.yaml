http: {listen: '127.0.0.1:1', tokens: t, rate: -1}
