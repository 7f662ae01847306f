// Package endpoint is the HTTP transport of the openai and anthropic clients. It applies timeouts and size limits, retries
// transient errors, and reports failures without secrets.
//
// Most programs need only [Options], which those packages accept.
package endpoint
