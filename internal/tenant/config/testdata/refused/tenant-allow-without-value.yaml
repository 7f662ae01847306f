tenants:
  acme:
    allow:
