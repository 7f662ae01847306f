store: sqlite:psych.db
specs: agent.yaml
model: {base_url: "${OPENAI_BASE_URL:-https://api.openai.com/v1/responses}", credential: OPENAI_API_KEY}
secrets: {file: secrets.yaml, environment: true}
http: {listen: "127.0.0.1:8080", tokens: tokens.yaml}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}   # for the webhook
approvals: {expire_after: 30m}
tenants:
  ops:
    webhooks:
      reports: {url: "http://127.0.0.1:8000/webhook", credential: signing}
    rules:
      - {name: report-only, when: "'report' in metadata", then: deny, reason: Report without tools.}
