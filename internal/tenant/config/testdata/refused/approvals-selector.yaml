approvals: {selectors: ["@all"]}
