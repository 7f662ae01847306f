package redact

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestMayOccur_MatchesExhaustiveSearch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		secret := rapid.StringMatching(`[abn/]{4,40}|[ab"\n]{8,12}`).Draw(t, "secret")
		set := New(secret)
		if set == nil {
			return
		}
		cut := rapid.IntRange(0, len(secret)).Draw(t, "cut")
		pieces := []string{secret[:cut], secret[cut:], `\`, `\"`, `\n`, `\/`, `\u0061`, "%61", "x", `words \"in\" quotes\n`, strings.Repeat("x", 2040)}
		data := []byte(strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 8).Draw(t, "data"), ""))
		want := slices.ContainsFunc(set.patterns, func(p pattern) bool {
			return bytes.Contains(data, p.tail()) || bytes.Contains(unescape(data), p.tail())
		})
		if got := set.MayOccur(data); got != want {
			t.Fatalf("MayOccur = %v, want %v", got, want)
		}
	})
}
