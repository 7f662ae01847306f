tenants:
  acme:
    server: {}
