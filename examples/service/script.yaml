turns:
  - tool_calls: [{name: find_order, arguments: {number: 7}}]
  - text: Order 7 has shipped.
