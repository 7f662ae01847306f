store: sqlite:psych.db
specs: agent.yaml
model: {api: scripted, script: script.yaml}
secrets: {file: secrets.yaml}
http: {listen: "127.0.0.1:8080", tokens: tokens.yaml}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}   # for the webhook
tenants:
  acme:
    webhooks:
      backend: {url: "http://127.0.0.1:8000/webhook", credential: signing}
rules:
  - {name: shop-refunds, tools: [client__refund], when: "args.cents > 0 && args.cents <= 5000", then: allow}
