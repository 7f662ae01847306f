store: sqlite:psych.db
specs: agent.yaml
model: {base_url: "${OPENAI_BASE_URL:-https://api.openai.com/v1/responses}", credential: OPENAI_API_KEY}
secrets: {environment: true}
http: {listen: "127.0.0.1:8080", tokens: tokens.yaml}
launchers:
  browser:
    # Chromium's own sandbox and the script /usr/bin/chromium both fail inside the runtime's sandbox.
    command: [/opt/node, /app/node_modules/.bin/playwright-mcp, --headless, --isolated, --no-sandbox, --executable-path, /usr/lib/chromium/chromium,
      --output-dir, /out, --file-paths, absolute, --idle-timeout, "0"]
    mounts:
      - {source: servers, target: /app}
      - {source: downloads, target: /out, writable: true}
      - {source: "${NODE:-/usr/bin/node}", target: /opt/node}
    network: true
  downloads:
    command: [/opt/node, /app/node_modules/.bin/mcp-server-filesystem, /out]
    mounts:
      - {source: servers, target: /app}
      - {source: downloads, target: /out, writable: true}
      - {source: "${NODE:-/usr/bin/node}", target: /opt/node}
tenants:
  acme: {launchers: [browser, downloads], max_processes: 8}   # a browser needs about 500 MB
