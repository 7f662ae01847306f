# The deployment behind "runtime demo --console". The demo supplies the model and the address.
store: sqlite:psych.db
specs: specs
http: {listen: "127.0.0.1:0", tokens: tokens.yaml}
secrets: {file: secrets.yaml, token_key: token-key}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true, allow_hosts: [127.0.0.1]}
model:
  api: scripted
  script: unused.yaml
  prices:
    "*": {input: 3, output: 15, cache_read: 0.3, cache_write: 3.75}
tenants:
  acme:
    servers: {desk: "http://127.0.0.1:8080/mcp", warehouse: "http://127.0.0.1:8080/warehouse"}
    describe: {desk: Orders and parcels of the Acme shop.}
  globex:
    servers: {desk: "http://127.0.0.1:8080/mcp"}
    allow: {desk: ["find_*", "list_*"]}
