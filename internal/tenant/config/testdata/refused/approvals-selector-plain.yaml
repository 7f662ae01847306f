approvals: {selectors: ["@write", destructive]}
