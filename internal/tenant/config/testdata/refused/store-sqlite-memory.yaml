store: "sqlite::memory:"
