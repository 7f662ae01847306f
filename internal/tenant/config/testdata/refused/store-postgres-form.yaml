store: postgres:db
