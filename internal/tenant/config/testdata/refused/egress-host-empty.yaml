egress: {deny_hosts: [""]}
