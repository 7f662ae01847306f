http:
  listen: 127.0.0.1:8080
  oidc:
    issuer: https://id.example.com
    audiences: [api]
    client_id: psych
    console: {id_token: true}
