# The model's scripted responses for triage.yaml, turn by turn.
turns:
  - tool_calls:
      - {name: lookup, arguments: {task: Find the status of order 77.}}
  - expect: was delivered
    text: Yes, your desk lamp was delivered.
