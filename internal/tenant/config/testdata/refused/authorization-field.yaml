authorization:
  https://mcp.example.com/a: {pkce: false}
