tenants:
  acme:
    describe: {git hub: x}
