model: {api: scripted, script: script.yaml}   # needs no API key; "runtime init" writes the line for a real model
store: sqlite:psych.db
specs: support.yaml
tenants:
  acme: {specs: [support]}
  globex: {specs: [support]}
