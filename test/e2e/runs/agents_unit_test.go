package runs_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// serve returns a function that sends "METHOD PATH" to the HTTP API and checks the response's status.
func (f treeFixture) serve() func(status int, route, body string) gjson.Result {
	api := httpapi.New(httpapi.Options{
		Runtime: f.Runtime, Access: access.Known{"ann": {Scope: harness.Acme}}, Rate: 1 << 20, Burst: 1 << 20,
		Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": f.version} },
	})
	return func(status int, route, body string) gjson.Result {
		f.t.Helper()
		method, path, _ := strings.Cut(route, " ")
		request, response := httptest.NewRequestWithContext(f.t.Context(), method, path, strings.NewReader(body)), httptest.NewRecorder()
		request.Header.Set("Authorization", "Bearer ann")
		request.Header.Set("Content-Type", "application/json")
		if api.ServeHTTP(response, request); response.Code != status {
			f.t.Errorf("%s: got %d %s, want %d", route, response.Code, response.Body, status)
		}
		return gjson.Parse(response.Body.String())
	}
}

func TestAPI_TreatsATreeAsOneUnit(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newTreeFixture(t, psych.Options{Store: harness.NewStore(t)}, nil)
		run, send := f.start("child:leaf:stop/fail"), f.serve()
		f.wait(run, journal.StateCompleted)
		root, child := run.ID(), run.ID()+"-1"
		for route, body := range map[string]string{
			"POST /v1/runs/" + child + "/retry": "{}", "POST /v1/runs/" + child + "/follow-up": `{"input":"stop"}`, "DELETE /v1/runs/" + child: "",
		} {
			if got := send(400, route, body).Raw; !strings.Contains(got, "use its root, "+root) {
				t.Errorf("%s: %s", route, got)
			}
		}
		if got := send(200, "GET /v1/runs?kind=child", "").Get("runs.#.conversation").String(); got != `["`+root+`","`+root+`"]` {
			t.Errorf("the children's conversations are %s", got)
		}
		if got := send(200, "GET /v1/conversations/"+child, ""); got.Get("[run_count,tokens,runs.#.run_id]").Raw != `[1,40,["`+root+`"]]` {
			t.Errorf("the conversation is %s", got)
		}
		if err := f.Runs().Delete(t.Context(), root, "ann"); err != nil || len(f.statuses()) > 0 {
			t.Errorf("after deleting the root (%v), the Runs are %v", err, f.statuses())
		}
	})
}

func TestWebhooks_ReportOnlyTheRoot(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		f := newTreeFixture(t, psych.Options{Store: store, Tenants: map[string]psych.Tenant{"acme": {
			Allow:    map[string][]string{"crm": {"*"}},
			Webhooks: map[string]journal.Webhook{"hook": {URL: "http://127.0.0.1:1/", Credential: "key"}},
		}}}, nil)
		run := f.start("child:stop,child:crm__write")
		f.wait(run, psych.StateSuspended)
		// The runtime does not serve, so the deliveries stay in the outbox.
		pending, err := store.(journal.Outbox).Deliveries(t.Context(), harness.Acme, "", 10)
		if err != nil || len(pending) != 1 || pending[0].Event.Data.RunID != run.ID() || pending[0].Event.Data.Waits[0].Name != "crm__write" {
			t.Errorf("the deliveries are %+v (%v)", pending, err)
		}
	})
}
