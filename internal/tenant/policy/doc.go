// Package policy decides which servers, credentials, Specs and model endpoints a tenant
// may use. It does no I/O.
//
// [Policy.Check] is the only function that decides whether a request may be sent on behalf
// of an MCP server's connection. Callers run it on every use and never cache the result,
// so a new policy applies to the next request.
package policy
