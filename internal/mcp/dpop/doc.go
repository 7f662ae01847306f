// Package dpop implements the client side of DPoP (RFC 9449), which binds an OAuth token
// to a private key. It provides keys, proofs and a transport for resource requests.
package dpop
