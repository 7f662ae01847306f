model: {base_url: "https://u:hunter2@example.com/v1"}
