http:
  listen: ':8080'
  tokens: t
  tls: {certificate: c}
