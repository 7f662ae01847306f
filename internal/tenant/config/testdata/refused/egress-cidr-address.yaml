egress: {allow_cidrs: [localhost]}
