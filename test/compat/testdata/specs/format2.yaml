name: format2
model:
  model: gpt-5
  endpoint: main
  temperature: 0.5
  top_p: 0.9
  max_output_tokens: 4000
  reasoning_effort: low
  context_tokens: 100000
  extra_body: {service_tier: flex}
  fallback: [{endpoint: spare, model: gpt-5-mini}]
output_schema: {type: object, properties: {total: {type: number}}}
mcp_servers:
  - {name: files, transport: stdio, launcher: files, timeout: 30s}
  - name: crm
    url: https://mcp.example.com/crm
    credential: key
    credential_header: X-API-Key
    credential_scheme: Token
    headers: {x-region: eu, X-App-Key: {credential: app-key}}
    client_certificate: certificate
    client_key: private-key
  - name: workload
    url: https://mcp.example.com/workload
    oauth: {grant: jwt_bearer, issuer: "https://auth.example.com", assertion_credential: assertion, dpop: true}
  - name: records
    url: https://mcp.example.com/records
    oauth:
      grant: token_exchange
      issuer: https://auth.example.com
      preregistered_client_id: client
      client_secret_credential: client-secret
      identity_provider: {issuer: "https://sso.example.com", client_id: sso, client_secret_credential: sso-secret, id_token_credential: id-token}
limits: {max_tokens: 100000, max_cost: 1.5}
