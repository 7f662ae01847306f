model: {api: scripted, script: x.yaml, base_url: "https://example.com"}
