input: Order 7 arrived damaged.
calls:
  - tool: shop__refund
    arguments: {order: 7}
    result: refunded
servers:
  - name: shop
    tools:
      - {name: refund, class: destructive, description: Refunds an order.}
