// Package oidcprovider (plumbing) runs the certified authorization server oidc-provider for a test. It issues JWTs for
// the requested resource, rotates refresh tokens, and keeps grants across restarts. Embedders do not need this package:
// use package mcptest or package psychtest.
package oidcprovider
