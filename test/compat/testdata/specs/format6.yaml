name: format6
model: m
show_reasoning: true
show_tools: true
mcp_servers: [{name: forms, url: "https://mcp.example.com/forms", identity: true, apps: true}]
