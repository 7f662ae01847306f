name: format9
model: m
mcp_servers: [{name: app, url: "https://app.example.com/mcp", send_metadata: [workspace, page]}]
