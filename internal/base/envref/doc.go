// Package envref expands references to environment variables: ${VAR}, ${VAR:-default} and
// the editors' spelling ${env:VAR}. "$${" is a literal "${". Other text is left unchanged.
package envref
