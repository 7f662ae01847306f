model: {base_url: "https://example.com/v1?key=2"}
