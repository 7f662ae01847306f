store: sqlite:psych.db
specs: agent.yaml
model:
  base_url: ${OPENAI_BASE_URL:-https://api.openai.com/v1}
  credential: OPENAI_API_KEY
  prices: {"*": {input: 2, output: 10, cache_read: 0.1, cache_write: 2.5}}   # per million tokens; use your provider's
secrets: {environment: true, token_key: TOKEN_KEY}
http: {listen: "127.0.0.1:8080", public_url: "http://127.0.0.1:8080", tokens: tokens.yaml}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
rules:
  - name: needs-workspace
    tools: [tasks__close_task]
    when: '!("workspace" in metadata)'
    then: deny
    reason: The user has no workspace open.
