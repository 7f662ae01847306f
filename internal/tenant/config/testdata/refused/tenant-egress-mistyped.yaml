tenants:
  acme:
    egress: {deny_host: []}
