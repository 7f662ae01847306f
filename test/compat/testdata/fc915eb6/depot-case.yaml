# Recorded from run_mciu3jvjjhq7e6nlly4dbpiokv of the Spec stored. Test it with: runtime eval SPEC FILE
tenant: cyberdyne
principal: ann
input: lookup
expect:
  - state == "completed"
  - size(missing_writes) == 0
  - size(extra_writes) == 0
calls:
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
        input_schema: '{"type":"object"}'
      - name: slow
        class: write
        input_schema: '{"type":"object"}'
      - name: large
        class: write
        input_schema: '{"type":"object"}'
  - name: browser
    tools:
      - name: look
        class: read-only
        idempotent: true
        input_schema: '{"type":"object"}'
