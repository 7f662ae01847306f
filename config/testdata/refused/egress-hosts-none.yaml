egress: {allow_hosts: []}
