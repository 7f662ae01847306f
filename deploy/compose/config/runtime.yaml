# The database's password is in PGPASSWORD. Only the containers of compose.yaml can reach it, so it has no TLS.
store: postgres://psych@db/psych?sslmode=disable
model: {api: openai-responses, credential: model-key}
secrets: {file: secrets.yaml, token_key: tokens}
specs: specs
http: {listen: "0.0.0.0:8080", public_url: "http://127.0.0.1:8080", behind_proxy: true, tokens: tokens.yaml}
