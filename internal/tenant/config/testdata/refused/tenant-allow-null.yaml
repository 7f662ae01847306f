tenants:
  acme:
    allow: null
