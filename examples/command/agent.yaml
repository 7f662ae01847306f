name: support
model: gpt-6.2-sol
tools: [refund]
