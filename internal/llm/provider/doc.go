// Package provider holds the parts of the model clients that do no I/O and apply to every
// API: error classification, schema conversion, the [Extras] of a request, and the per-request key.
package provider
