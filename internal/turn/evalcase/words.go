package evalcase

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/model"
)

// Words is a set of words, in lower case and without a plural s. It omits filler words such as "the".
type Words map[string]bool

func (w Words) has(word string) bool { return w[word] }

// UserWords returns the words of the user's messages.
func (c *Case) UserWords() Words {
	t := text{words: Words{}, objects: map[string]string{}}
	t.addString(c.Input)
	for _, message := range c.Steering {
		t.addString(message.Input)
	}
	for _, message := range c.History {
		if model.Role(message.Role) == model.RoleUser {
			t.addString(message.Text)
		}
	}
	return t.words
}

// text holds what a comparison needs to know about the strings and numbers in a JSON value.
type text struct {
	words Words
	// sentences holds the same words, split at line breaks and at punctuation that ends a sentence.
	sentences [][]string
	// identifiers holds the distinct words such as 7, a-17, ann@example.com and docs/readme.md, in order.
	identifiers []string
	// conditions holds each operator and negation with its operands, such as "total > 100", "is:open" and "not paid".
	conditions []string
	// objects holds the word that follows "from", "to" or "by".
	objects map[string]string
	// lastWord is the latest word added. It is the name in "paid: true", where the colon ends a sentence.
	lastWord string
}

var (
	sentenceEnd = regexp.MustCompile(`[.!?:]+\s|\n`)
	// tokenPattern matches a word, which may have a negating prefix as in -label:bug, or else an operator.
	tokenPattern = regexp.MustCompile(`(?:\B[-!])?[\pL\pN][\pL\pN\pM]*(?:(?:[-_.@/+:'’]|://)[\pL\pN\pM]+)*|[<>=]+|!=+|[≤≥≠]|&&|\|\|`)
	fillers      = wordSet("a an the this that these those my our your their its i we you me of for on in at with about and is are was were be do does did " +
		"has have what which who how all any please show list find get search tell give")
	negations = wordSet("not no non never without except excluding exclude cannot")
)

func wordSet(list string) Words {
	set := Words{}
	for word := range strings.FieldsSeq(list) {
		set[word] = true
	}
	return set
}

func scan(value gjson.Result) text {
	t := text{words: Words{}, objects: map[string]string{}}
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
		t.addString(literal(value))
	}
}

func (t *text) addString(s string) {
	for _, sentence := range sentenceEnd.Split(s, -1) {
		var tokens []string
		for _, token := range tokenPattern.FindAllString(strings.ReplaceAll(sentence, "’", "'"), -1) {
			if token == "OR" {
				token = "||"
			}
			if token = strings.TrimSuffix(strings.ToLower(token), "'s"); !fillers[token] {
				tokens = append(tokens, singular(token))
			}
		}
		t.addSentence(tokens)
	}
}

// singular removes the plural ending of an ordinary word, so that "policies" equals "policy".
func singular(word string) string {
	if isIdentifier(word) || strings.Contains(word, ":") || len(word) <= len("gas") {
		return word
	} else if stem, ok := strings.CutSuffix(word, "ies"); ok {
		return stem + "y"
	}
	return strings.TrimSuffix(word, "s")
}

func isIdentifier(word string) bool {
	return strings.ContainsFunc(word, unicode.IsDigit) || strings.ContainsAny(word, "_@/") || strings.Contains(word, ".") && len(word) > len("e.g")
}

func (t *text) addSentence(tokens []string) {
	var sentence []string
	for i, token := range tokens {
		previous, next := strings.Join(tokens[max(i-1, 0):i], ""), strings.Join(tokens[i+1:min(i+2, len(tokens))], "")
		switch {
		case negations[token], strings.HasSuffix(token, "n't"):
			t.conditions = append(t.conditions, "not "+next)
			continue
		case strings.Trim(token, "<>=!≤≥≠&|") == "":
			t.conditions = append(t.conditions, previous+" "+token+" "+next)
			continue
		case token == "from", token == "to", token == "by":
			t.objects[token] = next
			continue
		case isIdentifier(token):
			if !t.words[token] {
				t.identifiers = append(t.identifiers, token)
			}
		case token == "true", token == "false":
			t.conditions = append(t.conditions, t.lastWord+":"+token)
		case strings.Contains(token, ":"), token[0] == '-', token[0] == '!':
			t.conditions = append(t.conditions, token)
		}
		t.words[token], t.lastWord, sentence = true, token, append(sentence, token)
	}
	t.sentences = append(t.sentences, sentence)
}

// rewords reports whether t has all words of recorded, and adds only the user's words to the sentences that have them.
// For example, "Hello! What is the policy on refunds?" rewords "refund policy", but "open orders" does not reword "orders".
func (t text) rewords(recorded text, userWords Words) bool {
	for word := range recorded.words {
		if !t.words[word] {
			return false
		}
	}
	for preposition, object := range recorded.objects { // "from Paris to Rome" has the same words as "from Rome to Paris"
		if own, ok := t.objects[preposition]; ok && own != object {
			return false
		}
	}
	isNew := func(word string) bool { return !recorded.words[word] && !userWords[word] }
	return len(recorded.words) > 0 && !slices.ContainsFunc(t.sentences, func(sentence []string) bool {
		return slices.ContainsFunc(sentence, recorded.words.has) && slices.ContainsFunc(sentence, isNew)
	})
}

// overlap returns the share of their words that two texts have in common, from 0 to 1.
func overlap(a, b text) float64 {
	shared := 0
	for word := range a.words {
		if b.words[word] {
			shared++
		}
	}
	return float64(shared) / float64(max(len(a.words)+len(b.words)-shared, 1))
}
