tenants:
  acme.eu:
    servers:
      github: example.com
