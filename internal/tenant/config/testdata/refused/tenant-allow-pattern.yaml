tenants:
  acme:
    allow:
      github:
        - ok
        - "*_x"
