package conversation

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

func TestIsolation_MessageReachesOnlyTheSendersRuns(t *testing.T) {
	ctx := t.Context()
	store := memory.New(0)
	started := journal.RunStarted{Scope: messages.Scope{Tenant: "acme", Principal: "ann"}, Key: "k"}
	testfail.On(t, store.Append(ctx, "run_1", 0, runstore.Numbered("run_1", 0, time.Now(), started)))
	runs, err := store.Search(ctx, journal.Filter{})
	testfail.On(t, err)
	service := &Service{Store: store, Features: storeext.Resolve(store)}
	for scope, want := range map[messages.Scope]bool{
		{Tenant: "acme", Principal: "ann"}:   true,
		{Tenant: "acme", Principal: "bob"}:   false,
		{Tenant: "acme"}:                     false,
		{Tenant: "globex", Principal: "ann"}: false,
	} {
		message := Message{Request: admission.Request{Scope: scope, Key: "k"}, Conversation: "run_1", Newest: &runs[0]}
		d := &delivery{Service: service, Message: message}
		if head, err := d.head(ctx); err != nil || (head != nil) != want {
			t.Errorf("for %s, the newest Run is %v: %v", scope, head, err)
		}
		if id, err := d.findByKey(ctx, "run_new"); err != nil || (id == "run_1") != want {
			t.Errorf("for %s, the key belongs to %s: %v", scope, id, err)
		}
	}
}
