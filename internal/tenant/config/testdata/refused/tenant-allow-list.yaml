tenants:
  acme:
    allow: ["search_*"]
