// Package endpoint (plumbing) is the HTTP transport of the openai and anthropic clients. It applies timeouts and size
// limits, retries transient errors, and reports failures without secrets. Embedders do not need this package: use
// psych.OpenAI or psych.Anthropic.
//
// Most programs need only [Options], which those packages accept.
package endpoint
