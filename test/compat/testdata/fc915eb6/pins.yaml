# Reviewed tool definitions. A server in this file can offer only these tools and instructions.
# "runtime pin" rewrites the file and does not keep comments.
servers:
  - server: "http://127.0.0.1:23915/mcp"
    tools:
      - name: "large"
        definition: |
          {
            "inputSchema": {
              "type": "object"
            }
          }
      - name: "lookup"
        description:
          - "Looks up an order."
        definition: |
          {
            "inputSchema": {
              "type": "object"
            }
          }
      - name: "refund"
        definition: |
          {
            "inputSchema": {
              "type": "object"
            }
          }
      - name: "slow"
        definition: |
          {
            "inputSchema": {
              "type": "object"
            }
          }
