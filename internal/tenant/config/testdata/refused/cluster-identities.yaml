store: postgres://u@h/d
token_store: postgres://u@h/d
secrets: {file: s.yaml, token_key: t}
cluster: {listen: ':7701', tls: {ca: a, certificate: b, key: c}}
