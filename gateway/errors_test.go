package gateway_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

type unwritableStore struct{ journal.Store }

func (unwritableStore) Append(context.Context, string, int64, []journal.Record) error {
	return errors.New("cannot write /srv/private/runs.db")
}

func TestCall_HidesStoreError(t *testing.T) {
	s := newFixture(t, shopTools(), func(options *psych.Options, _ *spec.Spec) { options.Store = unwritableStore{options.Store} })
	_, body := s.post(s.url+"/mcp/support", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"shop__find","arguments":{"what":"teapot"}}}`,
		map[string]string{"Authorization": "Bearer token-of-ann", "Mcp-Protocol-Version": "2025-03-26"})
	if strings.Contains(body, "runs.db") || !strings.Contains(body, "see the process log") {
		t.Errorf("response: %s", body)
	}
}
