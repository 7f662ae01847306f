tenants: {acme: null}
