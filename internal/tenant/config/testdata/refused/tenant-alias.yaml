tenants:
  acme:
    servers:
      a__b: https://example.com/
