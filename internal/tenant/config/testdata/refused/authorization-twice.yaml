authorization:
  https://mcp.example.com/a: {assume_s256: true}
  https://MCP.example.com:443/a: {assume_s256: true}
