approvals: {always: [desk__note, run_code]}
