store: postgres://u@h/d
cluster: {listen: ':7701', tls: {ca: a, certificate: b, key: c}}
token_store: memory
