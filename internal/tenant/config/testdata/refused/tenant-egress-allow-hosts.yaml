tenants:
  acme:
    egress:
      deny_hosts: []
      allow_hosts: [internal]
