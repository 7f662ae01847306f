package gateway_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// hookedStore calls before at the start of each append.
type hookedStore struct {
	journal.Store
	before func()
}

func (s hookedStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	s.before()
	return s.Store.Append(ctx, id, expected, records)
}

// checkBatchWithPanic sends a ping and a request in one batch, first while the function that plant installs panics, and
// then while it does not. Only the second response to the request must contain want.
func checkBatchWithPanic(t *testing.T, request, want string, plant func(o *psych.Options, explode func())) {
	t.Helper()
	var isBroken atomic.Bool
	s := newFixture(t, shopTools(), func(o *psych.Options, _ *spec.Spec) {
		plant(o, func() {
			if isBroken.Load() {
				panic("planted")
			}
		})
	})
	batch := `[{"jsonrpc":"2.0","id":1,"method":"ping"},{"jsonrpc":"2.0","id":2,` + request + `}]`
	for _, broken := range []bool{true, false} {
		isBroken.Store(broken)
		_, body := s.post(s.url+"/mcp/support", batch, map[string]string{"Authorization": "Bearer token-of-ann", "Mcp-Protocol-Version": "2025-03-26"})
		succeeded := strings.Contains(gjson.Get(body, "#(id==2).result").Raw, want)
		if gjson.Get(body, "#").Int() != 2 || !gjson.Get(body, "#(id==1).result").Exists() || succeeded == broken {
			t.Errorf("broken %t: got %s", broken, body)
		}
	}
}

func TestBatch_PanicOfTheStoreFailsOnlyItsCall(t *testing.T) {
	const call = `"method":"tools/call","params":{"name":"shop__find","arguments":{"what":"teapot"}}`
	checkBatchWithPanic(t, call, "teapot", func(o *psych.Options, explode func()) { o.Store = hookedStore{o.Store, explode} })
}

func TestBatch_PanicOfDescribeFailsOnlyItsListing(t *testing.T) {
	checkBatchWithPanic(t, `"method":"tools/list"`, "shop__find", func(o *psych.Options, explode func()) {
		o.MCP.Describe = func(psych.Scope, string) string {
			explode()
			return ""
		}
	})
}
