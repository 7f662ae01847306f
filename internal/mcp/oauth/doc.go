// Package oauth implements the client steps of OAuth 2.1 for MCP revisions 2025-03-26 to 2026-07-28. It validates every
// response and keeps no state between steps.
//
//   - Challenges and discovery (RFC 9728, RFC 8414): [TokenChallenge], [Client.Discover]
//   - Clients (RFC 7591): [Client.Register], [AuthMethod]
//   - Consent (RFC 7636, RFC 9207): [Client.AuthorizationURL], [ReadCallback]
//   - Tokens, through golang.org/x/oauth2: [Client.Exchange], [Client.Refresh],
//     [Client.ClientCredentials], [Client.JWTBearer], [Client.ExchangeIDToken]
//   - Revocation (RFC 7009): [Client.Revoke]
//
// # Security
//
// Codes, tokens, secrets and assertions never appear in a request URL, an error or a log.
// Requests that carry them follow no redirects and use exactly one client authentication
// method. They are repeated only when the server demands a DPoP nonce. Metadata requests
// follow same-origin redirects.
//
// Endpoints may use plain http or loopback only if the MCP server does. The egress policy
// decides about all other addresses. Unusable resource metadata never causes a fallback to
// guessed endpoints.
//
// # Errors
//
// The error types tell the caller how to recover: [Temporary], [GrantEnded],
// [ClientForgotten], [Denied] and [Unusable]. Egress errors are returned unchanged.
package oauth
