tenants:
  acme:
    allow: {github: "search_*"}
