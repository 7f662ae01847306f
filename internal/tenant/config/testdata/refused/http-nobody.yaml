http: {listen: 'localhost:8080'}
