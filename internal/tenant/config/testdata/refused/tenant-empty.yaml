tenants:
  "": {}
