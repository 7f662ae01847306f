package tenants_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

// searchOnly is a custom store whose only optional interface is search.
type searchOnly struct {
	journal.Store
	journal.Searcher
}

func withSearchOnly(store journal.Store) journal.Store {
	return searchOnly{store, store.(journal.Searcher)}
}

func startCustom(t *testing.T, wrap func(journal.Store) journal.Store) *adminNode {
	p := newPlatform(t, "sqlite:psych.db")
	p.wrap = wrap
	return p.start()
}

// toolCalls makes the protocols do real work, where the matrix only lists.
var toolCalls = map[string]string{
	"POST /mcp/support":       `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"crm__whoami"}}`,
	"POST /mcp/support/agent": `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"support","arguments":{"input":"crm__whoami"}}}`,
	"POST /a2a/support": `{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":` +
		`{"message":{"messageId":"m","role":"ROLE_USER","parts":[{"text":"crm__whoami"}]}}}`,
}

// Each route works, or names what the store lacks. Each request is sent twice, because a repeated one needs notes.
func TestCustomStore_EveryRouteWorksOrExplains(t *testing.T) {
	for name, wrap := range map[string]func(journal.Store) journal.Store{
		"required methods": func(store journal.Store) journal.Store { return struct{ journal.Store }{store} },
		"search":           withSearchOnly,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startCustom(t, wrap)
			run, _ := n.run("owner", "support")
			expand := strings.NewReplacer("{tenant}", "acme", "{spec}", "support", "{server}", "crm", "{name}", "item", "{run}", run, "{conversation}", run).Replace
			for _, row := range matrix {
				route := expand(cmp.Or(row.request, row.pattern))
				if strings.HasPrefix(route, "DELETE /v1/conversations/") { // the messages of earlier rows may still be running
					finished, _ := n.run("owner", "support")
					route = strings.Replace(route, run, finished, 1)
				}
				for _, token := range []string{"owner", "owner", "root"} {
					got := n.send(token, route, expand(cmp.Or(row.body, "{}")), "Psych-Thread", "t")
					explained := strings.Contains(got.text, "the journal store does not support")
					mustWork := token == "owner" && row.want[1] == yes && row.permitted < 400 && !strings.Contains(route, "{")
					if got.status >= 500 || got.status >= 400 && mustWork && !explained {
						t.Errorf("%s as %s: %d %.300s", route, token, got.status, got.text)
					}
				}
			}
			for route, body := range toolCalls {
				for range 2 {
					got := n.send("owner", route, body, "A2A-Version", "1.0")
					failed := !strings.Contains(got.text, `"result"`) || strings.Contains(got.text, `"isError":true`)
					if failed && !strings.Contains(got.text, "the journal store does not support") {
						t.Errorf("%s: %d %.300s", route, got.status, got.text)
					}
				}
			}
		})
	}
}

func TestCustomStore_ThreadAcceptsRepeatedMessageWithoutNotes(t *testing.T) {
	t.Parallel()
	n := startCustom(t, withSearchOnly)
	for range 2 {
		n.want(200, "owner", "POST /v1/chat/completions", `{"model":"support","messages":[{"role":"user","content":"crm__whoami"}]}`, "Psych-Thread", "t")
	}
	if runs := n.want(200, "owner", "GET /v1/runs", "").Get("runs.#").Int(); runs != 2 {
		t.Errorf("there are %d Runs, want 2", runs)
	}
}
