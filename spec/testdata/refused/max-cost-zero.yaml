name: s
model: {model: m}
limits: {max_cost: 0}
