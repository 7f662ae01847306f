name: support
instructions: You help customers of a web shop with their orders.
model: {model: demo-large}
mcp_servers:
  - name: desk
    url: http://127.0.0.1:8080/mcp
    credential: desk-token
    allow: [find_order, "list_*", chart_sales, refund_order]
