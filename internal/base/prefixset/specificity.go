package prefixset

import (
	"math"
	"strings"
)

// Specificity ranks the most specific of the patterns that match a name. A pattern is a whole name, which ranks highest,
// or a prefix followed by "*", which ranks by its length. The result is 0 if no pattern matches.
func Specificity(patterns []string, matches func(pattern string) bool) int {
	rank := 0
	for _, pattern := range patterns {
		if !matches(pattern) {
			continue
		}
		if !strings.HasSuffix(pattern, "*") {
			return math.MaxInt
		}
		rank = max(rank, len(pattern))
	}
	return rank
}
