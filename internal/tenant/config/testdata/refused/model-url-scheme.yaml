model: {base_url: "127.0.0.1:9000/v1"}
