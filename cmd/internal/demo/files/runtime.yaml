# The configuration. To use these files, start the demo's server and run the agent:
#   runtime demo --desk 127.0.0.1:8080 &
#   runtime run support.yaml --scope acme --input "Where is order 1043?"
# For a real model, write for example:
#   model: {api: openai-responses, credential: NAME}
model: {api: scripted, script: acme.yaml}
store: sqlite:psych.db
secrets: {file: secrets.yaml}
egress:                           # loopback is blocked by default
  allow_cidrs: [127.0.0.1/32]
  allow_http: true
  allow_hosts: [127.0.0.1]
tenants:
  acme:
    describe: {desk: Orders and parcels of the Acme shop.}
  globex:
    describe: {desk: Orders of the Globex shop.}
