secrets: {token_key: "correct horse battery staple"}
