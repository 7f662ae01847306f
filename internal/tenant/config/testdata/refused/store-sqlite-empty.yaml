store: "sqlite:"
