tenants:
  acme/ann:
    servers: {}
