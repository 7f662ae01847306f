store: postgres://u@h/d
token_store: postgres://u@h/d
secrets: {file: s.yaml, token_key: t, identity_key: i}
cluster: {listen: ':7701', etcd: {}, tls: {ca: a, certificate: b, key: c}}
