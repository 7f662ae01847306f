egress: {deny_hosts: ["a.*.com"]}
