package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// customStore keeps its notes apart from its Runs.
type customStore struct {
	*memory.Store
	journal.NoteStore
	journal.NoteLister
	storeext.KeyMigrator
}

func TestTitles_EndWithTheirLastRunInEveryStore(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		n := &twoNodes{t: t, client: http.Client{Transport: nettest.Transport(t)}}
		owner := callers["ann"].Scope
		notes, err := sqlite.Open(t.Context(), t.TempDir()+"/notes.db")
		n.check(err)
		t.Cleanup(func() { n.check(notes.Close()) })
		version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "m"}})
		n.check(err)
		for name, store := range map[string]journal.Store{"memory": memory.New(3), "custom": customStore{memory.New(0), notes, notes, notes}} {
			runtime, err := psych.New(psych.Options{Model: psych.UseModel(scripted.New(slices.Repeat([]scripted.Turn{{Text: "Done."}}, 6)...)), Store: store})
			n.check(err)
			server := nettest.NewServer(t, httpapi.New(httpapi.Options{Runtime: runtime, Access: access.Known{"all": callers["ann"]}}))
			n.urls[0] = server.URL
			ctx := t.Context()
			complete := func(options ...psych.StartOption) string {
				run, err := runtime.Start(ctx, owner, version, "a", options...)
				n.check(err)
				_, err = run.Wait(ctx)
				n.check(err)
				return run.ID()
			}
			start := func() string {
				id := complete()
				n.must("PUT /v1/conversations/"+id+"/title", `{"title":"Private"}`)
				return id
			}
			want := func(when, id string, kept bool) {
				title, err := bridge.Engine(runtime).Features.Notes.Note(ctx, owner, inventory.Title.Name(id))
				if n.check(err); (title != nil) != kept {
					t.Errorf("%s store, %s: the title is %q", name, when, title)
				}
			}
			first := start()
			last := complete(psych.Following(first))
			n.check(runtime.Runs().Delete(ctx, first, "ann"))
			want("after deleting the first Run", first, true)
			n.check(runtime.Runs().Delete(ctx, last, "ann"))
			want("after deleting the last Run", first, false)

			ids := []string{start(), start(), start(), start()}
			_, err = runtime.Sweep(ctx)
			n.check(err)
			want("after the memory store has evicted the Run", ids[0], name != "memory")
			want("before expiry", ids[3], true)
			n.check(runtime.SetRetention(journal.Retention{Runs: journal.Period(time.Second)}))
			time.Sleep(1100 * time.Millisecond)
			_, err = runtime.Sweep(ctx)
			n.check(err)
			want("after expiry", ids[3], false)
			server.Close()
			n.check(runtime.Close(context.Background()))
		}
	})
}

func TestConversations_SearchCoversOwnTitlesAndFirstMessages(t *testing.T) {
	s := newFixture(t)
	finish := func(who, route string, body object) string {
		return s.do(who, "POST", route+"?wait=true", body).Get("run_id").String()
	}
	start := func(who, input string) string {
		return finish(who, "/v1/runs", object{"spec": "support", "input": input})
	}
	oldest := start("ann", "Où est la THÉIÈRE, 100%?")
	titled := start("ann", "hello")
	s.do("ann", "PUT", "/v1/conversations/"+titled+"/title", object{"title": `The "théière"`})
	long := start("ann", strings.Repeat("x", 300)+" théière")
	finish("ann", "/v1/conversations/"+long+"/messages", object{"input": "kettle"})
	others := start("cho", "théière")
	start("eve", "théière")
	for i := range 260 { // more than one batch lies before the matches
		id := fmt.Sprint("run_filler", i)
		testfail.On(t, s.store.Append(t.Context(), id, 0, []journal.Record{
			{RunID: id, Seq: 1, At: time.Now(), Entry: journal.RunStarted{Spec: "support", Scope: callers["ann"].Scope, Owner: "other", Input: "other"}},
			{RunID: id, Seq: 2, At: time.Now(), Entry: journal.RunFinished{State: journal.StateCompleted}},
		}))
	}
	for _, one := range []struct {
		who, search, more string
		want              []string
	}{
		{"ann", "Théière", "", []string{long, titled, oldest}},
		{"ann", "théière", "&limit=2", []string{long, titled}},
		{"ann", "théière", "&before=" + titled, []string{oldest}},
		{"ann", "théière", "&q=hello", []string{titled}},
		{"ann", `"thé`, "", []string{titled}},
		{"ann", "%", "", []string{oldest}},
		{"ann", "kettle", "", nil}, // a later message
		{"ann", "I read", "", nil}, // an answer
		{"ann", long, "", nil},
		{"cho", "théière", "", []string{others}}, // an approver may list ann's too
		{"root", "théière", "", nil},
	} {
		got := s.do(one.who, "GET", "/v1/conversations?search="+url.QueryEscape(one.search)+one.more, nil)
		var ids []string
		for _, id := range got.Get("conversations.#.id").Array() {
			ids = append(ids, id.String())
		}
		if got.status != http.StatusOK || !slices.Equal(ids, one.want) {
			t.Errorf("%+v: got %d with %q", one, got.status, ids)
		}
	}
	for _, more := range []string{"&principal=ann", "&thread=a", "&search=b", "%00", "%ff"} {
		if got := s.do("cho", "GET", "/v1/conversations?search=a"+more, nil); got.status != http.StatusBadRequest {
			t.Errorf("%s: got %d %s", more, got.status, got.Raw)
		}
	}
	if got := s.do("root", "GET", "/v1/conversations?search=a&tenant=globex", nil); got.status != http.StatusBadRequest {
		t.Errorf("an operator searches another tenant: got %d %s", got.status, got.Raw)
	}
}
