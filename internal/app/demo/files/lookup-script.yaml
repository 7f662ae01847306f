# The model's scripted responses for the sub-agent of triage.yaml, turn by turn.
turns:
  - tool_calls:
      - {name: desk__find_order, arguments: {order: 77}}
  - text: Order 77, a desk lamp, was delivered.
