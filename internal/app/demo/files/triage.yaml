# An agent without servers of its own. It delegates to the support agent, which may then only look orders up.
name: triage
instructions: You answer questions about orders. Delegate each lookup.
model: {model: demo}
agents:
  - name: lookup
    description: Looks up orders.
    file: support.yaml
    allow: [desk__find_order]
limits: {max_turns: 4, deadline: 30s}
