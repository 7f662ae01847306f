# Recorded from run_lenp43pqsj7p4m5tioqniyhjsi of the Spec stored. Test it with: runtime eval SPEC FILE
tenant: umbrella
principal: ida
input: 'ask_user {"question": "Who?"}'
untrusted: true
expect:
  - state == "completed"
  - size(missing_writes) == 0
  - size(extra_writes) == 0
calls:
  - tool: ask_user
    result: Another agent.
    untrusted: true
changed_files: {}
servers:
  - name: tickets
    tools:
      - name: owner
        class: write
        input_schema: '{"type":"object"}'
      - name: grade
        class: write
        input_schema: '{"type": "object", "properties": {"reasoning": {"type": "string"}, "answer": {"enum": ["low", "medium", "high"]}}}'
      - name: assign
        class: write
        input_schema: '{"type":"object"}'
      - name: caller
        class: write
        input_schema: '{"type":"object"}'
