egress: {}
mcp_servers: []
