name: support
model: gpt-6.2-sol
instructions: Answer questions about orders.
tools: [find_order]
