http:
  listen: '[::1]:8080'
  oidc: {issuer: https://id.example.com}
