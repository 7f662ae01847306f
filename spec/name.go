package spec

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	namePattern       = regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_.-]{0,127}$`)
	credentialPattern = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9_./-]{0,127}$`)
)

const (
	nameRule       = `must start with a letter or "_" and have at most 128 ASCII letters, digits, "_", "." and "-"`
	credentialRule = `must be the name of a secret (up to 128 letters, digits, "_", ".", "/" and "-"), not its value`
)

// AliasFault returns why a server alias is invalid, as a phrase such as "must not ...", or "".
func AliasFault(alias string) string {
	switch {
	case !namePattern.MatchString(alias):
		return nameRule
	case strings.Contains(alias, "__"):
		return `must not contain "__", which separates the server from the tool`
	case strings.HasSuffix(alias, "_"):
		return `must not end in "_", because "__" follows it in the names of tools`
	default:
		return ""
	}
}

// CredentialFault returns why a credential name is invalid, as a phrase such as "must be ...",
// or "". The result never quotes the name, which may be a misplaced secret.
func CredentialFault(name string) string {
	if credentialPattern.MatchString(name) {
		return ""
	}
	return credentialRule
}

// printable reports whether text is valid UTF-8 with no control characters other than those in except.
func printable(text, except string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool {
		return unicode.IsControl(r) && !strings.ContainsRune(except, r)
	})
}
