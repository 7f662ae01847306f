any: [.inf]
