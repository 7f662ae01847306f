store: sqlite:psych.db
specs: agent.yaml
model: {base_url: "${OPENAI_BASE_URL:-https://api.openai.com/v1/responses}", credential: OPENAI_API_KEY}
secrets: {file: secrets.yaml, environment: true}
http: {listen: "127.0.0.1:8080", tokens: tokens.yaml}
launchers:
  mail:
    command: [/app/bin/python, /app/bin/mcp-email-server, stdio]
    mounts: [{source: servers, target: /app}]
    network: true
    env:
      MCP_EMAIL_SERVER_EMAIL_ADDRESS: {credential: mail-address, redact: false}
      MCP_EMAIL_SERVER_PASSWORD: {credential: mail-password}
      MCP_EMAIL_SERVER_IMAP_HOST: ${IMAP_HOST:-mail.acme.example}
      MCP_EMAIL_SERVER_SMTP_HOST: ${SMTP_HOST:-mail.acme.example}
      MCP_EMAIL_SERVER_ALLOWED_RECIPIENTS: "*"
      MCP_EMAIL_SERVER_ENABLE_ATTACHMENT_CONTENT: "true"
approvals: {never: [mail__get_emails_content]}   # a write, because it can mark mail as read
tenants:
  acme: {launchers: [mail]}
