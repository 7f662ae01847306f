approvals:
  selectors:
  never: []
