package evalcase

import (
	"slices"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// text holds what a comparison needs to know about the strings and numbers in a JSON value.
type text struct {
	// words holds the words in order, in lower case and without a plural s. It omits filler words such as "the".
	words []string
	// identifiers holds the distinct words such as 7, a-17, ann@example.com and docs/readme.md, in order.
	identifiers []string
	// conditions holds each operator and negation with its operands, such as "total > 100", "is:open" and "not paid".
	conditions []string
}

func (t text) has(word string) bool { return slices.Contains(t.words, word) }

var (
	// tokenPattern matches a word, which may have a negating prefix as in -label:bug, or else an operator.
	tokenPattern = lazyregexp.New(`(?:\B[-!])?[\pL\pN][\pL\pN\pM]*(?:(?:[-_.@/+:'’]|://)[\pL\pN\pM]+)*|[<>=]+|!=+|[≤≥≠]|&&|\|\|`)
	fillers      = strings.Fields("a an the this that these those my our your their its i we you me of for on in at with about and is are was were be " +
		"do does did has have can could would what which who how all any anything else show list find get search look tell give result " +
		"please hello hi sure thanks briefly voilà")
	negations = strings.Fields("not no non never without except excluding exclude cannot")
)

func scan(value gjson.Result) (t text) {
	t.add(value)
	return t
}

func (t *text) add(value gjson.Result) {
	switch value.Type {
	case gjson.JSON:
		for _, member := range value.ForEach {
			t.add(member)
		}
	case gjson.String, gjson.Number:
		t.addTokens(tokensOf(literal(value)))
	}
}

func tokensOf(s string) (tokens []string) {
	for _, token := range tokenPattern.FindAllString(strings.ReplaceAll(s, "’", "'"), -1) {
		if token == "OR" {
			token = "||"
		}
		token = strings.TrimSuffix(strings.ToLower(token), "'s")
		if !slices.Contains(fillers, token) {
			tokens = append(tokens, singular(token))
		}
	}
	return tokens
}

// singular removes the plural ending of an ordinary word, so that "policies" equals "policy".
func singular(word string) string {
	if isIdentifier(word) || strings.Contains(word, ":") || len(word) <= len("gas") {
		return word
	}
	if stem, ok := strings.CutSuffix(word, "ies"); ok {
		return stem + "y"
	}
	return strings.TrimSuffix(word, "s")
}

func isIdentifier(word string) bool {
	isDottedName := strings.Contains(word, ".") && len(word) > len("e.g")
	return strings.ContainsFunc(word, unicode.IsDigit) || strings.ContainsAny(word, "_@/") || isDottedName
}

func (t *text) addTokens(tokens []string) {
	for i, token := range tokens {
		previous := strings.Join(tokens[max(i-1, 0):i], "")
		next := strings.Join(tokens[i+1:min(i+2, len(tokens))], "")
		switch {
		case slices.Contains(negations, token), strings.HasSuffix(token, "n't"):
			t.conditions = append(t.conditions, "not "+next)
			token = "not"
		case strings.Trim(token, "<>=!≤≥≠&|") == "":
			t.conditions = append(t.conditions, previous+" "+token+" "+next)
		case isIdentifier(token):
			if !slices.Contains(t.identifiers, token) {
				t.identifiers = append(t.identifiers, token)
			}
		case token == "true", token == "false":
			t.conditions = append(t.conditions, previous+":"+token)
		case strings.Contains(token, ":"), token[0] == '-', token[0] == '!':
			t.conditions = append(t.conditions, token)
		}
		t.words = append(t.words, token)
	}
}

// rewords reports whether t has the words of recorded in their order, except that the first ones may move to the end.
// For example, "the status of order 7" rewords "order 7 status", but "Bob owes Ann" does not reword "Ann owes Bob".
func (t text) rewords(recorded text) bool {
	own := " " + strings.Join(t.words, " ")
	return len(t.words) > 0 && len(t.words) == len(recorded.words) && strings.Contains(own+own+" ", " "+strings.Join(recorded.words, " ")+" ")
}

// overlap returns the share of their words that two texts have in common, from 0 to 1.
func overlap(a, b text) float64 {
	total := len(sortedSet(slices.Concat(a.words, b.words)))
	return float64(len(sortedSet(a.words))+len(sortedSet(b.words))-total) / float64(max(total, 1))
}
