# The model's scripted responses for globex, turn by turn.
turns:
  - tool_calls:
      - {name: desk__find_order, arguments: {order: 77}}
      - {name: desk__find_order, arguments: {order: 1042}}
  - tool_calls:
      - {name: desk__refund_order, arguments: {order: 77}}
  - text: >-
      Order 77, a desk lamp, was delivered. I am not permitted to refund it, and
      there is no order 1042 here.
