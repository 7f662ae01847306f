tenants:
  42: {}
