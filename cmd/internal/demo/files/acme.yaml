# A scripted model, so that these files run without an API key. Its responses, turn by turn:
turns:
  - tool_calls:
      - {name: desk__find_order, arguments: {order: 1043}}
  - expect: handed to the carrier
    text: Order 1043 was handed to the carrier on Monday.
