approvals: {never: ["*_x"]}
