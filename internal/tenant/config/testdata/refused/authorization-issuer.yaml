authorization:
  https://mcp.example.com/a: {issuer: login}
