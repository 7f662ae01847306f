// Package livefile reads files that an operator edits while the process runs: the secrets
// file, the tokens file, the configuration and the published Specs.
package livefile
