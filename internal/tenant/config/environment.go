package config

import (
	"errors"
	"os"

	"github.com/psych-systems/psych-go/internal/base/envref"
	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// secretNamePath matches the fields that hold the name of a secret. Names appear in errors
// and logs, so expanding "credential: ${API_KEY}" would disclose the key.
var secretNamePath = lazyregexp.New(`[._]credential$|\.client_(key|certificate)$|\.model_credentials[.\[]|^\$\.secrets\.\w+_key`)

// homeRelative matches a path or a SQLite store that starts with the shell's "~".
var homeRelative = lazyregexp.New(`^(?i:sqlite3?:/*)?~[/\\]`)

// passedThroughPath matches the fields whose values are passed on to a server or a model. A leading "~" is
// allowed in them.
var passedThroughPath = lazyregexp.New(`\.command\[[1-9]|\.(env|describe|headers|extra_body)[.\[]`)

// endpointPath matches the field that holds a model endpoint's URL.
var endpointPath = lazyregexp.New(`^\$\.(model|models\b.+)\.base_url$`)

// expandEnvironment expands the environment references in the value at a document path.
func expandEnvironment(path, value string) (string, error) {
	if envref.Contains(value) && secretNamePath.MatchString(path) {
		return "", errors.New("this field takes the name of a secret, not its value; move the reference to the secrets file, " +
			"or, for a key of the process, write the variable's name without ${} and set secrets: {environment: true}")
	}
	if envref.HasUnclosed(value) {
		return "", errors.New(`a reference has no closing "}"; write $${ for a literal ${`)
	}
	isEndpointVariable := envref.Contains(value) && endpointPath.MatchString(path)
	value, err := envref.Expand(value, os.LookupEnv)
	if err == nil && value == "" && isEndpointVariable {
		// An empty base_url selects the vendor's endpoint, which would get a private gateway's prompts and key.
		return "", errors.New("the variable is empty; set it, or omit base_url to use the API's public endpoint")
	}
	if homeRelative.MatchString(value) && !passedThroughPath.MatchString(path) {
		return "", errors.New(`"~" is not expanded; write ${HOME}, or ./~ for a directory of that name`)
	}
	return value, err
}
