egress: {allow_cidrs: ["::ffff:10.0.0.0/104"]}
