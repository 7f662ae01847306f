egress: {allow_hosts: ["*"]}
