name: Feature request
description: Something that you cannot build or operate today.
labels: [enhancement]
body:
  - type: textarea
    id: task
    attributes:
      label: What are you trying to do?
    validations: {required: true}
  - type: textarea
    id: workaround
    attributes:
      label: What have you tried, and where does it fall short?
  - type: textarea
    id: proposal
    attributes:
      label: What would you like to write or run?
      description: An example Spec, request or command is the most useful.
