store: memory
elicitation: true
