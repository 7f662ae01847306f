name: warehouse
instructions: You report stock levels.
model: {model: demo-small}
mcp_servers:
  - name: warehouse               # always unavailable, to show a failing server
    url: http://127.0.0.1:8080/warehouse
    optional: true
