# The agent, as data. Its tools are discovered from the server at each turn.
name: support
instructions: >-
  You help customers of a web shop with their orders. Look things up before you
  act, and say plainly what you could not do.
model: {model: demo}
mcp_servers:
  - name: desk
    url: http://127.0.0.1:8080/mcp
    credential: desk-token        # a name; each tenant has its own value for it
    allow: [find_order, "list_*", track_parcel, refund_order, open_ticket]
limits: {max_turns: 8, deadline: 30s}
