http:
  listen: 127.0.0.1:8080
  tokens: tokens.yaml
  public_url: http://agents.example.com
