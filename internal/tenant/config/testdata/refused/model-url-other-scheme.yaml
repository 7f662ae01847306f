model: {base_url: "ftp://example.com/v1"}
