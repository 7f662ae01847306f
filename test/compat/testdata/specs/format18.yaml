name: format18
model: m
mcp_servers:
  - name: crm
    url: https://crm.example.com/mcp
    headers: {X-Project-Key: {value: support, public: true}}
    overrides:
      search: {description: Finds customers., arguments: {q: "A name, or part of one."}}
      "get_*": {omit: ["$..ssn", "$.items[*].raw_html"]}
