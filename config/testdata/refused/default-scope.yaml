default_scope: acme/
