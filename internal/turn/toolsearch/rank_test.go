package toolsearch

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/messages"
)

func candidatesOf(server string, tools []*messages.Tool) (candidates []Candidate) {
	for _, tool := range tools {
		candidates = append(candidates, Candidate{For(tools)[tool.Name], server, server + "__" + tool.Name})
	}
	return candidates
}

func TestRank_BestMatchFirst(t *testing.T) {
	candidates := candidatesOf("s", []*messages.Tool{
		{Name: "help", Description: "Explains how to merge a pull request and list branches"},
		{Name: "merge_pull_request"}, {Name: "listBranches"}, {Name: "weather", Description: "查询城市天气"}, {Name: "do"},
	})
	for query, want := range map[string]int{"merge a PR": 1, "branch": 2, "S__listbranches": 2, "weath": 3, "今天的天气": 3, "do": 4} {
		if got := Rank(query, candidates); len(got) == 0 || got[0] != want {
			t.Errorf("Rank(%q) = %v, want %d first", query, got, want)
		}
	}
	if got := Rank("a zebra", candidates); len(got) != 0 {
		t.Errorf("unrelated query matched %v", got)
	}
}

func TestFor_BuildsOnceAndFreesWithCatalogue(t *testing.T) {
	tools := []*messages.Tool{{Name: "a"}}
	document := weak.Make(For(tools)["a"])
	runtime.GC()
	if For(tools)["a"] != document.Value() {
		t.Fatal("index was rebuilt")
	}
	for deadline := time.Now().Add(time.Minute); document.Value() != nil; runtime.GC() {
		if time.Now().After(deadline) {
			t.Fatal("index outlived its catalogue")
		}
	}
}

func TestRank_RecallOnRealCatalogues(t *testing.T) {
	root := os.Getenv("PSYCH_TESTDATA")
	if root == "" {
		t.Skip("PSYCH_TESTDATA is not set")
	}
	read := func(path ...string) string {
		data, err := os.ReadFile(filepath.Join(path...))
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	var candidates []Candidate
	for _, server := range []string{"github", "notion", "playwright"} {
		var tools []*messages.Tool
		for _, tool := range gjson.Get(read(root, "catalogues", server+".json"), "tools").Array() {
			tools = append(tools, &messages.Tool{Name: tool.Get("name").Str, Description: tool.Get("description").Str, InputSchema: []byte(tool.Get("inputSchema").Raw)})
		}
		candidates = append(candidates, candidatesOf(server, tools)...)
	}
	for _, set := range []string{"tuning", "heldout", "independent"} {
		phrases := read("testdata", set+".txt")
		t.Run(set, func(t *testing.T) {
			hits, total := 0, 0
			for line := range strings.Lines(phrases) {
				if strings.HasPrefix(line, "#") {
					continue
				}
				phrase, labels, _ := strings.Cut(line, "|")
				var top []string
				for _, i := range Rank(phrase, candidates) {
					top = append(top, candidates[i].name)
				}
				top = top[:min(5, len(top))]
				total++
				if slices.ContainsFunc(strings.Fields(strings.ToLower(labels)), func(name string) bool { return slices.Contains(top, name) }) {
					hits++
				} else if set == "tuning" { // held-out misses stay unseen
					t.Logf("missed %q: %v", phrase, top)
				}
			}
			t.Logf("recall@5: %d of %d", hits, total)
			if hits*100 < total*90 {
				t.Error("recall@5 is below 90%")
			}
		})
	}
}
