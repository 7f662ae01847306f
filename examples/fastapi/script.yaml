turns:
  - tool_calls: [{name: client__find_order, arguments: {order: 7}}]
  - expect: teapot
    tool_calls: [{name: client__refund, arguments: {order: 7, cents: 2450}}]
  - expect: refunded
    text: I refunded 24.50 EUR for your teapot.
