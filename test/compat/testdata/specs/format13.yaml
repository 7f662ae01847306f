name: format13
model: m
files: true
mcp_servers: [{name: mail, url: "https://mail.example.com/mcp", send_files: true}]
