store: sqlite:p.db
cluster: {listen: ':7701', tls: {ca: a, certificate: b, key: c}}
