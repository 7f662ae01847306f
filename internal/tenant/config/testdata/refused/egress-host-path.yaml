egress: {deny_hosts: ["example.com/a"]}
