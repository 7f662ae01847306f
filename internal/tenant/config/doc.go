// Package config parses and validates a deployment's configuration file.
//
// [Load] reads a file and [Parse] its content. Both expand ${VAR} and ${VAR:-default} in
// values, fill in defaults, and report an error with its file and line. The package opens no
// store or connection and resolves no secret.
package config
