tenants:
  "ac\nme": {}
