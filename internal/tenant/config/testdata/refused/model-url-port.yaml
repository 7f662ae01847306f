model: {base_url: "https://example.com:x/v1"}
