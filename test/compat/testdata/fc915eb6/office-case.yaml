# Recorded from run_mehtrtwqdxvfy7tpuswuxuhe7k of the Spec stored. Test it with: runtime eval SPEC FILE
tenant: oscorp
principal: ann
input: 'mail__send {"file": "base64:/files/letter.txt"}'
attachments:
  - text: '[file, text/plain, 8 bytes]'
    name: letter.txt
    media_type: text/plain
    base64: 'RGVhciBBbm4='
expect:
  - state == "completed"
  - size(missing_writes) == 0
  - size(extra_writes) == 0
calls:
  - tool: mail__send
    arguments: {"file":"base64:/files/letter.txt"}
    result: 'sent {"file":"RGVhciBBbm4="}'
changed_files: {}
labels:
  - attached
servers:
  - name: mail
    tools:
      - name: send
        class: write
        unannotated: true
        input_schema: '{"type":"object"}'
      - name: draft
        class: write
        input_schema: '{"type":"object"}'
      - name: busy
        class: write
        input_schema: '{"type":"object"}'
      - name: read
        class: read-only
        idempotent: true
        input_schema: '{"type":"object"}'
