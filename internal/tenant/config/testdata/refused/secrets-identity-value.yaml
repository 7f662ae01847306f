secrets: {identity_key: "hunter2 hunter2"}
