# Recorded from run_ozjglmdg3glzlw5igmplp7t3uc of the Spec helpdesk. Test it with: runtime eval SPEC FILE
# The memory has only the text that the Run was shown, read or edited. Add what else a correct Run needs.
tenant: acme
principal: bob
time: '2026-12-26T20:11:07Z'
time_zone: Europe/Berlin
input: Refund ticket 203.
expect:
  - state == "completed"
  - size(missing_writes) == 0
  - size(extra_writes) == 0
calls:
  - tool: desk__get_ticket
    arguments: {"ticket":203}
    result: '{"amount":129,"customer":"Dubois","id":203,"opened":"2026-12-25","status":"open","subject":"Grinder does not start"}'
    structured: '{"amount":129,"customer":"Dubois","id":203,"opened":"2026-12-25","status":"open","subject":"Grinder does not start"}'
  - tool: desk__refund
    arguments: {"ticket":203,"amount":129}
    result: '{"amount":129,"customer":"Dubois","id":203,"opened":"2026-12-25","refunded":129,"status":"refunded","subject":"Grinder does not start"}'
    structured: '{"amount":129,"customer":"Dubois","id":203,"opened":"2026-12-25","refunded":129,"status":"refunded","subject":"Grinder does not start"}'
changed_files: {}
memory:
  - path: MEMORY.md
    content: "- my spreadsheet needs semicolons.\n"
servers:
  - name: desk
    tools:
      - name: get_ticket
        class: read-only
        idempotent: true
        description: Get one of the user's tickets.
        input_schema: '{"type":"object","properties":{"ticket":{"type":"integer","description":"the ticket''s ID"}},"required":["ticket"],"additionalProperties":false}'
      - name: list_tickets
        class: read-only
        idempotent: true
        description: List the user's tickets that were opened in a period.
        input_schema: '{"type":"object","properties":{"from":{"type":"string","description":"the first day, as in 2030-01-31"},"to":{"type":"string","description":"the last day, inclusive"}},"required":["from","to"],"additionalProperties":false}'
      - name: refund
        class: destructive
        description: Refund the order of an open ticket.
        input_schema: '{"type":"object","properties":{"ticket":{"type":"integer","description":"the ticket''s ID"},"amount":{"type":"number","description":"in EUR, at most the value of the order"}},"required":["ticket","amount"],"additionalProperties":false}'
