authorization:
  mcp.example.com: {assume_s256: true}
