model: {credential: "sk hunter2"}
