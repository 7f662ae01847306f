http:
  listen: '[::1]:8080'
  oidc: {issuer: http://id.example.com, audiences: [psych]}
