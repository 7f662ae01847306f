# Recorded from run_nhr657656lmar5nbwikfqfdtg2 of the Spec stored. Test it with: runtime eval SPEC FILE
tenant: initech
principal: eve
input: 'helper {"task": "refund"}'
steering:
  - after_turn: 1
    input: lookup
expect:
  - state == "completed"
  - size(missing_writes) == 0
  - size(extra_writes) == 0
calls:
  - tool: shop__refund
    arguments: {}
    edited: {"amount":5}
    result: refund done
  - tool: shop__lookup
    arguments: {}
    result: lookup done
servers:
  - name: shop
    tools:
      - name: lookup
        class: write
        unannotated: true
        description: Looks up an order.
        input_schema: '{"type":"object"}'
      - name: refund
        class: write
        unannotated: true
        input_schema: '{"type":"object"}'
      - name: slow
        class: write
        input_schema: '{"type":"object"}'
      - name: large
        class: write
        input_schema: '{"type":"object"}'
  - name: research
    tools:
      - name: ask
        class: write
        description: |-
          Delegate a task to a remote agent and wait for its result.
          peer
        input_schema: '{"type":"object","properties":{"task":{"type":"string","minLength":1,"description":"The complete task. The agent sees nothing else of this conversation."},"context":{"type":"string","description":"Omit it to start a new exchange. To continue an earlier one, which the agent remembers, pass the context named at the end of its result."}},"required":["task"],"additionalProperties":false}'
