approvals: {always: [github.search]}
