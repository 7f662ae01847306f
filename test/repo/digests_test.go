package repo_test

import (
	"regexp"
	"strings"
	"testing"
)

func TestDigests_DoNotQuoteWithFmt(t *testing.T) {
	hashesQuotedText := regexp.MustCompile(`(fmt\.Fprintf\((hash|digest|mac|sum),|Sum256\(.*fmt\.).*%q`)
	eachGoFile(t, func(path string, text []byte) {
		isForTests := strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, "mcptest/") || strings.HasPrefix(path, "internal/testutil/")
		if !isForTests && hashesQuotedText.Match(text) {
			t.Errorf("%s hashes the output of %%q, which depends on the version of Go; call stable.Format", path)
		}
	})
}
