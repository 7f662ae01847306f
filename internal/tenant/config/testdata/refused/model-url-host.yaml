model: {base_url: "https:///v1"}
