name: s
model: {model: m}
limits: {max_tokens: 0}
