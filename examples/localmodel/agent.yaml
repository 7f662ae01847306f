name: local
instructions: You are a helpful assistant. Be brief.
model: {model: smollm3, context_tokens: 8192, max_output_tokens: 500}
