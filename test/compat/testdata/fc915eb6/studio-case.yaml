# Recorded from run_kyockt4oqaeonpe5hw5gsyljl3 of the Spec stored. Test it with: runtime eval SPEC FILE
tenant: hooli
principal: gus
time: '2027-01-10T04:08:23Z'
time_zone: Asia/Tokyo
input: 'write_file {"path": "/files/report.csv", "content": "total,200"}'
attachments:
  - text: '[file, text/csv, 7 bytes]'
    name: sales.csv
    media_type: text/csv
    base64: 'bWF5LDIwMA=='
expect:
  - state == "completed"
  - size(missing_writes) == 0
  - size(extra_writes) == 0
changed_files:
  /files/report.csv: written
labels:
  - attached
servers:
  - name: shop
    tools:
      - name: lookup
        class: write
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
      - name: list_resources
        class: read-only
        idempotent: true
        description: List this server's resources, such as documents and schemas, and its URI templates. Read one with its read_resource tool.
        input_schema: '{"type":"object","properties":{"cursor":{"type":"string","description":"The next_cursor of the previous page. Omit it for the first page."}}}'
      - name: read_resource
        class: read-only
        idempotent: true
        description: Read one of this server's resources. Use a URI from its list_resources tool, a URI template with its variables filled in, or a link to a resource in a result of this server.
        input_schema: '{"type":"object","properties":{"uri":{"type":"string","description":"The URI of the resource."}},"required":["uri"]}'
