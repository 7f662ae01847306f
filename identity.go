package psych

// IdentityKeys returns the public keys with which a server verifies the tokens of [spec.Server.Identity], as a JWK Set in
// JSON. Package httpapi serves it at /.well-known/jwks.json; a program without that API serves it itself.
//
// It fails with [failure.SpecInvalid] unless [MCP.IdentityIssuer] is set and the first of [Options.SecretKeys] has at least
// 32 random bytes.
func (r *Runtime) IdentityKeys() ([]byte, error) { return r.engine.Targets.Identity.KeySet() }

// IdentityDiscovery returns the OpenID Connect discovery document of [MCP.IdentityIssuer], for verifiers that accept only a
// discovery URL. It points to /.well-known/jwks.json at the issuer. Package httpapi serves it at
// /.well-known/openid-configuration. It fails as [Runtime.IdentityKeys] does.
func (r *Runtime) IdentityDiscovery() ([]byte, error) { return r.engine.Targets.Identity.Discovery() }
