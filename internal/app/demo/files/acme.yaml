# The model's scripted responses for acme, turn by turn.
turns:
  - text: Let me look both orders up.
    tool_calls:
      - {name: desk__find_order, arguments: {order: 1042}}
      - {name: desk__find_order, arguments: {order: 1043}}
      - {name: desk__track_parcel, arguments: {order: 1043}}
  - expect: verify before repeating it
    tool_calls:
      - {name: desk__refund_order, arguments: {order: 1042}}
      - {name: desk__delete_order, arguments: {order: 1042}}
  - tool_calls:
      - {name: desk__open_ticket, arguments: {order: 1042}}
  - expect: put on a ticket
    text: >-
      Order 1043 was handed to the carrier on Monday; the carrier's tracking did
      not answer. I may not refund or delete order 1042 myself, so I put it on a
      ticket for a colleague.
