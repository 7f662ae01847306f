level: [high]
