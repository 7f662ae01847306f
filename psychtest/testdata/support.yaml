name: support
instructions: Refund damaged orders. If a refund's outcome is unknown, do not repeat it.
model: {model: gpt-5}
ask_user: true
mcp_servers:
  - {name: shop, url: "https://shop.example.com/mcp", credential: shop-token}
