count: "3"
