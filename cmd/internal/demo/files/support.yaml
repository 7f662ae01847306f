# The agent, as data. Its tools are discovered from the server at each turn.
name: support
instructions: >-
  You help customers of a web shop with their orders. If you do not know whether
  a refund went through, look the order up before you repeat it.
model: {model: demo}
mcp_servers:
  - name: desk
    url: http://127.0.0.1:8080/oauth/mcp
    oauth:
      issuer: http://127.0.0.1:8080/oauth
      preregistered_client_id: support
      client_secret_credential: desk-secret   # a name; each tenant has its own value for it
    allow: [find_order, refund_order]         # a refund is destructive, so it needs approval
limits: {max_turns: 8}
