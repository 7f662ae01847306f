approvals: {never: [""]}
