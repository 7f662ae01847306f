name: format11
model: m
mcp_servers: [{name: wiki, url: "https://wiki.example.com/mcp", oauth: {grant: authorization_code}, on_demand: true, description: Pages, session: run}]
