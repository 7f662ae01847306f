package yamlinput

import (
	"context"
	"errors"
	"fmt"

	"github.com/goccy/go-yaml/token"

	"github.com/psych-systems/psych-go/internal/base/membudget"
)

const (
	// maxTokens limits the keys, values and punctuation marks of a submitted document.
	maxTokens = 200_000
	// maxPathBytes limits the total length of a submitted document's paths. The parser stores a path such as $.a.b[0] for
	// each value, so a long list under a long key takes the product of their sizes.
	maxPathBytes = 64 << 20

	// These estimate the memory for each byte of a document, and for each token in the lexer and in the whole parser.
	bytesPerByte, bytesPerLexed, bytesPerParsed = 24, 256, 640
)

// ErrTooCostly is the cause of the error for a document that would take too much memory to parse.
var ErrTooCostly = errors.New("the document is too complex")

// Admit charges the context's [membudget.Account] for parsing a document that a tenant has submitted. It fails with
// [ErrTooCostly], or with the context's error while it waits for memory. It leaves all other errors to the parser.
//
// The limits do not apply to stored documents, which must keep opening.
func Admit(ctx context.Context, data []byte) error {
	account := membudget.From(ctx)
	text := string(Text(data))
	base := account.Used() + int64(len(text))*bytesPerByte
	chargeLexer := func(text string) error { return account.ChargeTo(ctx, base+2*int64(countMarks(text))*bytesPerLexed) }
	for prefix := range prefixes(text) {
		if err := chargeLexer(prefix); err != nil {
			return err
		}
		tokens := tokensOfPrefix(prefix)
		if Check(tokens, MaxKeys) != nil {
			return nil // the parser stops here too; see [CheckStart]
		}
		if _, err := parserBytes(tokens); err != nil {
			return err
		}
	}
	if err := chargeLexer(text); err != nil {
		return err
	}
	tokens := tryTokenize(text)
	if Check(tokens, MaxKeys) != nil {
		return nil
	}
	need, err := parserBytes(tokens)
	if err != nil {
		return err
	}
	return account.ChargeTo(ctx, base+need)
}

// IsCheap reports whether parsing text takes so little memory that it needs no charge. That holds for about a thousand
// keys and values, with few aliases.
func IsCheap(text string) bool {
	const (
		maxMarks = 4096
		maxBytes = 2 << 20
		// Each alias may double what the next one expands to.
		maxAliases = 8
	)
	if countMarks(text) > maxMarks {
		return false
	}
	tokens := tryTokenize(text)
	aliases := 0
	for _, t := range tokens {
		if t.Type == token.AliasType {
			aliases++
		}
	}
	need, err := parserBytes(tokens)
	return err == nil && need <= maxBytes && aliases <= maxAliases
}

// parserBytes estimates the memory for parsing tokens, or fails with [ErrTooCostly].
func parserBytes(tokens token.Tokens) (int64, error) {
	if len(tokens) > maxTokens {
		return 0, fmt.Errorf("%w: it has more than %d keys, values and punctuation marks", ErrTooCostly, maxTokens)
	}
	paths := pathBytes(tokens)
	if paths > maxPathBytes {
		return 0, fmt.Errorf("%w: it has too many values under long keys; shorten the keys", ErrTooCostly)
	}
	return int64(len(tokens))*bytesPerParsed + paths, nil
}

// pathBytes estimates the total length of the keys that lead to each token.
func pathBytes(tokens token.Tokens) (total int64) {
	var (
		depth nesting
		// keys holds the length of the longest key so far at each open level, and path their sum. The latest key would not
		// do, because a list may start in its parent's column, and then has the same level.
		keys [MaxDepth + 1]int
		path int
		open int
	)
	for i, t := range tokens {
		level := min(depth.enter(t), MaxDepth)
		for ; open > level; open-- {
			path -= keys[open]
			keys[open] = 0
		}
		open = level
		if t.Type == token.MappingValueType && i > 0 {
			longest := max(keys[level], len(tokens[i-1].Value))
			path += longest - keys[level]
			keys[level] = longest
		}
		total += int64(path)
	}
	return total
}
