egress: {allow_hosts: ["example.com:443"]}
