package secretname

import (
	"regexp"
	"strings"
)

// minSettingSecret is the length from which a setting's value may be a secret. Switches and numbers are shorter.
const minSettingSecret = 16

var (
	wordBoundary = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	separators   = regexp.MustCompile(`[^a-z0-9]+`)
	// secretWord matches names such as x_api_key, github_token_2 and pgpassword.
	secretWord = regexp.MustCompile(`(^|_)((api|access|secret|private)?key|pat|pass|credentials?|cookie|dsn)(_|$)|` +
		`(token|secret|password|passwd|passphrase)(_|$)|(^|_)(auth|authorization)$|_pwd$`)
	// publicWord matches the names that have such a word, but describe a secret or hold a key that is not one.
	publicWord = regexp.MustCompile(`_(file|path|dir|url|uri|endpoint|host|id|name|type|header|prefix|scopes?)$|` +
		`(^|_)(idempotency|public|publishable|partition|cache)_key(_|$)`)
	filePath = regexp.MustCompile(`^(\.{0,2}/|~/|[A-Za-z]:\\)`)
)

// IsSecretSetting reports whether a header, an environment variable or a similar setting probably holds a secret: its
// name is that of one, as X-API-Key and GITHUB_TOKEN are, and its value is long and is not a file's path.
func IsSecretSetting(name, value string) bool {
	isPath := filePath.MatchString(value) && !isRandom(value)
	if len(value) < minSettingSecret || isPath {
		return false
	}
	words := strings.ToLower(wordBoundary.ReplaceAllString(name, "${1}_${2}"))
	words = separators.ReplaceAllString(words, "_")
	return secretWord.MatchString(words) && !publicWord.MatchString(words)
}
