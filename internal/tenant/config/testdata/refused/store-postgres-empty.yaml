store: "postgres://"
