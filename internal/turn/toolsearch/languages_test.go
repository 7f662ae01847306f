package toolsearch

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/messages"
)

func TestRank_RecallInOtherScripts(t *testing.T) {
	data, err := os.ReadFile("testdata/languages.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, section := range strings.Split(strings.TrimSpace(string(data)), "\n\n")[1:] {
		lines := strings.Split(section, "\n")
		t.Run(lines[0], func(t *testing.T) {
			var tools []*messages.Tool
			queries := map[string]int{}
			for _, line := range lines[2:] {
				fields := strings.Split(line, "|")
				for _, query := range fields[1:] {
					queries[query[1:]] = len(tools) + int(query[0]-'1')
				}
				for action := range strings.SplitSeq(lines[1], "|") {
					tools = append(tools, &messages.Tool{Name: fmt.Sprint("tool", len(tools)), Description: fmt.Sprintf(action, fields[0])})
				}
			}
			candidates := candidatesOf("s", tools)
			hits := 0
			for query, want := range queries {
				if got := Rank(query, candidates); slices.Contains(got[:min(5, len(got))], want) {
					hits++
				} else {
					t.Logf("missed %q", query)
				}
			}
			t.Logf("recall@5: %d of %d", hits, len(queries))
			if hits*100 < len(queries)*80 {
				t.Error("recall@5 is below 80%")
			}
			for i, tool := range tools {
				if got := Rank(tool.Description, candidates); got[0] != i {
					t.Errorf("%q finds %q first", tool.Description, tools[got[0]].Description)
				}
			}
		})
	}
}

func TestTrigrams_CoverOnlySomeScripts(t *testing.T) {
	want := []string{"счё", "чёт", "حول", "ספר", "カート", "くださ", "ださい"}
	if got := trigrams("refund größe 注文番号 Счёт на حوّل ١٢٣ סֵפֶר カート・ください"); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
