package carrier

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/messages"
)

func TestApplyView_StripsExcludedTools(t *testing.T) {
	all, find := &messages.Names{All: true}, &messages.Names{Patterns: []string{"find_*"}}
	whole := &messages.Snapshot{Etag: "e", CacheScope: "public", Tools: []*messages.Tool{
		{Name: "find_one", Description: "Finds.", InputSchema: []byte(`{"type":"object"}`), Class: "read-only", Chars: 30},
		{Name: "drop", Description: strings.Repeat("Drops. ", 10_000), InputSchema: []byte(`{}`), Class: "destructive", Chars: 70_000},
	}}
	before := proto.CloneOf(whole)
	for name, row := range map[string]struct {
		view *messages.View
		// left lists the tools whose definitions must remain.
		left string
	}{
		"no view":                {nil, "find_one drop"},
		"everything":             {&messages.View{Tenant: all, Spec: all}, "find_one drop"},
		"narrowed by the Spec":   {&messages.View{Tenant: all, Spec: find}, "find_one"},
		"narrowed by the tenant": {&messages.View{Tenant: find, Spec: all}, "find_one"},
		"nothing":                {&messages.View{Tenant: &messages.Names{}, Spec: all}, ""},
		"empty view":             {&messages.View{}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			seen := applyView(whole, row.view)
			var left []string
			for i, tool := range seen.GetTools() {
				if tool.GetName() != whole.GetTools()[i].GetName() || tool.GetClass() != whole.GetTools()[i].GetClass() {
					t.Errorf("the tool %d is %v", i, tool)
				}
				if tool.GetNarrowed() != (tool.GetDescription() == "" && tool.GetInputSchema() == nil) {
					t.Errorf("%s is neither complete nor narrowed", tool.GetName())
				}
				if !tool.GetNarrowed() {
					left = append(left, tool.GetName())
				}
			}
			if got := strings.Join(left, " "); got != row.left {
				t.Errorf("complete tools = %q, want %q", got, row.left)
			}
			if same := seen.GetEtag() == whole.GetEtag(); same != row.view.IsWhole() {
				t.Errorf("the etag is %s", seen.GetEtag())
			}
			if !proto.Equal(whole, before) {
				t.Error("the shared snapshot was changed")
			}
		})
	}
	if a, b := (&messages.View{Tenant: all, Spec: find}).Digest(), (&messages.View{Tenant: find, Spec: all}).Digest(); a == b {
		t.Error("two views have one digest")
	}
}

// The requesting node caches only a list's ordinary tools, so even an unchanged list must carry those of pages.
func TestApplyView_KeepsToolsOfPages(t *testing.T) {
	whole := &messages.Snapshot{Etag: "e", AppTools: []*messages.Tool{{Name: "refresh"}}}
	if got := withoutTools(applyView(whole, &messages.View{})); len(got.GetAppTools()) != 1 {
		t.Errorf("got %v", got)
	}
}
