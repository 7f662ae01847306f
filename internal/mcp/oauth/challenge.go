package oauth

import (
	"slices"
	"strings"
)

const (
	maxFieldBytes = 16 << 10
	// maxFields, maxChallenges and maxParams limit the parser's result.
	maxFields, maxChallenges, maxParams = 32, 32, 32
)

// Challenge is one challenge of a WWW-Authenticate field (RFC 9110 section 11.6.1).
type Challenge struct {
	// Scheme is in lower case.
	Scheme string
	// Params maps lower-case names to unquoted values. The first of any duplicates is used. It
	// is nil if there are no parameters.
	Params map[string]string
}

// ResourceMetadata returns the URL of the resource's metadata (RFC 9728 section 5.1), or "".
func (c Challenge) ResourceMetadata() string { return c.Params["resource_metadata"] }

// Scopes returns the scopes that the request needs (RFC 6750 section 3), or nil.
func (c Challenge) Scopes() []string {
	if words := scopeTokens(strings.Fields(strings.ReplaceAll(c.Params["scope"], ", ", " "))); len(words) > 0 {
		return words
	}
	return nil
}

// Error returns the error code (RFC 6750 section 3.1) as at most 64 printable ASCII characters, or "".
func (c Challenge) Error() string { return codeOf(c.Params["error"], nil) }

// Bearer returns the Bearer challenge (RFC 6750) in WWW-Authenticate fields. It prefers
// one with resource metadata, then one with an error, then the first.
func Bearer(fields []string) (Challenge, bool) {
	found := slices.DeleteFunc(ParseChallenges(fields), func(challenge Challenge) bool { return challenge.Scheme != "bearer" })
	if len(found) == 0 {
		return Challenge{}, false
	}
	for _, param := range []string{"resource_metadata", "error"} {
		if i := slices.IndexFunc(found, func(c Challenge) bool { return c.Params[param] != "" }); i >= 0 {
			return found[i], true
		}
	}
	return found[0], true
}

// ParseChallenges parses WWW-Authenticate fields leniently. It skips malformed parts and
// truncates oversized input.
func ParseChallenges(fields []string) []Challenge {
	var challenges []Challenge
	for _, field := range fields[:min(len(fields), maxFields)] {
		reader := challengeReader{text: field[:min(len(field), maxFieldBytes)]}
		reader.read()
		challenges = append(challenges, reader.found...)
	}
	return challenges[:min(len(challenges), maxChallenges)]
}

// knownSchemes start a new challenge after an unquoted value even if the comma is missing.
var knownSchemes = []string{"basic", "bearer", "digest", "dpop", "hoba", "mutual", "negotiate", "ntlm"}

// challengeReader parses one field.
type challengeReader struct {
	text  string
	at    int
	found []Challenge
	// last names the parameter whose unquoted value may continue after a space, or is "".
	last string
}

func (r *challengeReader) read() {
	for r.at < len(r.text) && len(r.found) <= maxChallenges {
		separated := r.skipSeparators()
		name := r.token()
		if name == "" {
			r.at++
			continue
		}
		after := r.at
		r.skipSpace()
		switch {
		case r.peek() == '=' && len(r.found) > 0:
			r.at++
			r.param(strings.ToLower(name))
		case r.peek() == '=':
			// Skip a parameter that precedes any scheme.
			r.at++
			r.value()
		case !separated && r.continuesValue(name):
			r.at = after - len(name)
			word, _ := r.value() // a scope may contain characters that end a token
			r.found[len(r.found)-1].Params[r.last] += " " + word
		default:
			r.at = after
			r.found = append(r.found, Challenge{Scheme: strings.ToLower(name)})
			r.last = ""
			r.skipToken68()
		}
	}
}

// skipSeparators skips spaces and commas. It reports whether it started at the beginning of the field or
// skipped a comma.
func (r *challengeReader) skipSeparators() bool {
	separated := r.at == 0
	for r.at < len(r.text) && (isSpace(r.text[r.at]) || r.text[r.at] == ',') {
		separated = separated || r.text[r.at] == ','
		r.at++
	}
	return separated
}

// continuesValue reports whether a word that follows a space, with no comma or "=", continues the previous
// unquoted value instead of starting a challenge.
func (r *challengeReader) continuesValue(word string) bool {
	return r.last != "" && !slices.Contains(knownSchemes, strings.ToLower(word))
}

func (r *challengeReader) param(name string) {
	value, quoted := r.value()
	challenge := &r.found[len(r.found)-1]
	r.last = ""
	if _, repeated := challenge.Params[name]; repeated || len(challenge.Params) >= maxParams {
		return
	}
	if challenge.Params == nil {
		challenge.Params = map[string]string{}
	}
	challenge.Params[name] = value
	if !quoted {
		r.last = name
	}
}

// value reads a quoted string, or the text up to the next comma or space.
func (r *challengeReader) value() (text string, quoted bool) {
	r.skipSpace()
	quote := r.peek()
	if quote != '"' && quote != '\'' {
		start := r.at
		for r.at < len(r.text) && r.text[r.at] != ',' && !isSpace(r.text[r.at]) {
			r.at++
		}
		return r.text[start:r.at], false
	}
	var out strings.Builder
	for r.at++; r.at < len(r.text); r.at++ {
		switch b := r.text[r.at]; {
		case b == quote:
			r.at++
			return out.String(), true
		case b == '\\' && r.at+1 < len(r.text):
			r.at++
			out.WriteByte(r.text[r.at])
		default:
			out.WriteByte(b)
		}
	}
	return out.String(), true
}

// skipToken68 skips a token68 after a scheme (RFC 9110 section 11.2), which ends the challenge.
func (r *challengeReader) skipToken68() {
	start := r.at
	r.skipSpace()
	if r.at == start {
		return
	}
	from := r.at
	for r.at < len(r.text) && (isTokenByte(r.text[r.at]) || r.text[r.at] == '/') {
		r.at++
	}
	for r.at > from && r.peek() == '=' {
		r.at++
	}
	end := r.at
	r.skipSpace()
	if end == from || (r.at < len(r.text) && r.text[r.at] != ',') {
		r.at = start
	}
}

func (r *challengeReader) token() string {
	start := r.at
	for r.at < len(r.text) && isTokenByte(r.text[r.at]) {
		r.at++
	}
	return r.text[start:r.at]
}

func (r *challengeReader) skipSpace() {
	for r.at < len(r.text) && isSpace(r.text[r.at]) {
		r.at++
	}
}

// peek returns the next byte, or 0 at the end.
func (r *challengeReader) peek() byte {
	if r.at < len(r.text) {
		return r.text[r.at]
	}
	return 0
}

func isSpace(b byte) bool { return b == ' ' || b == '\t' || b == '\r' || b == '\n' }

// isTokenByte reports whether b is a tchar of RFC 9110.
func isTokenByte(b byte) bool {
	return ('a' <= b && b <= 'z') || ('A' <= b && b <= 'Z') || ('0' <= b && b <= '9') || strings.IndexByte("!#$%&'*+-.^_`|~", b) >= 0
}
