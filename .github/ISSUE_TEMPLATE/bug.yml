name: Bug report
description: Something does not work as the manual says. To report a vulnerability, use the Security tab instead.
labels: [bug]
body:
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: Include the complete error message.
    validations: {required: true}
  - type: textarea
    id: steps
    attributes:
      label: How can we reproduce it?
      description: Give the smallest Spec, configuration and commands. Remove secrets and your users' text.
    validations: {required: true}
  - type: input
    id: version
    attributes:
      label: Output of runtime --version
    validations: {required: true}
  - type: textarea
    id: environment
    attributes:
      label: Environment
      description: The store, the number of nodes, the model's provider, and any MCP server or client that is involved.
