approvals: {expire_after: 0s}
