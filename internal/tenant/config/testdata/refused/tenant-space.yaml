tenants:
  "acme ": {}
