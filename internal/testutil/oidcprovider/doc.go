// Package oidcprovider runs the certified authorization server oidc-provider for a test. It issues JWTs for the requested
// resource, rotates refresh tokens, and keeps grants across restarts.
package oidcprovider
