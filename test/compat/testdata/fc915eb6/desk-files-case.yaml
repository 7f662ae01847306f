# Recorded from run_lfsbk433kfldzshnxv25hgxas5 of the Spec stored. Test it with: runtime eval SPEC FILE
tenant: umbrella
principal: ida
input: 'write_file {"path": "/files/a.txt", "content": "A."}'
expect:
  - state == "completed"
  - size(missing_writes) == 0
  - size(extra_writes) == 0
changed_files:
  /files/a.txt: written
history:
  - role: user
    text: 'ask_user {"question": "Who?"}'
    untrusted: true
  - role: assistant
    tool_calls:
      - id: call2
        name: ask_user
        arguments: {"question":"Who?"}
  - role: tool
    text: Another agent.
    call_id: call2
  - role: assistant
    text: Another agent.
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
