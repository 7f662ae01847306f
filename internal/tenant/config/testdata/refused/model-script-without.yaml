secrets: {}
model: {api: scripted}
