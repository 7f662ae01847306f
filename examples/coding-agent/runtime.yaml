store: sqlite:psych.db
specs: agent.yaml
model: {base_url: "${OPENAI_BASE_URL:-https://api.openai.com/v1/responses}", credential: OPENAI_API_KEY}
secrets: {environment: true}
http: {listen: "127.0.0.1:8080", tokens: tokens.yaml}
launchers:
  shell:
    command: [/opt/node, /app/node_modules/.bin/mcp-server-commands]
    dir: /work
    mounts:
      - {source: "${NODE:-/usr/bin/node}", target: /opt/node}
      - {source: servers, target: /app}
      - {source: jobs, target: /work, writable: true}
tenants:
  acme: {launchers: [shell], max_processes: 8}   # further jobs wait
approvals: {never: [sh__run_process]}
rules:
  - {name: after-unknown, tools: [sh__run_process], then: allow}   # a repeat needs no approval
