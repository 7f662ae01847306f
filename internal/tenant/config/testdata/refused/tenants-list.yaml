tenants: [acme]
