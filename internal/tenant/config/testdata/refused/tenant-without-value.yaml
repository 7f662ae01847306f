tenants:
  acme:
  globex: {}
