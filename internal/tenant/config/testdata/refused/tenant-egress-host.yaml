tenants:
  acme:
    egress: {deny_hosts: ["https://example.com"]}
