tenants:
  acme:
    allow:
      bad name:
        - x
