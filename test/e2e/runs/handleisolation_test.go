//testenv:race

package runs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"reflect"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// actionsOf returns the methods of a handle, except for OnlyFor. That returns a narrower handle, which the tests try too.
func actionsOf(handle any) iter.Seq2[reflect.Method, reflect.Value] {
	return func(yield func(reflect.Method, reflect.Value) bool) {
		for method, call := range reflect.ValueOf(handle).Methods() {
			if method.Name != "OnlyFor" && !yield(method, call) {
				return
			}
		}
	}
}

// argumentsFor returns lists of arguments that pass id to a method of a handle, one list for each way to do so. It fails
// the test for a parameter of a new type, which may be a new way.
func argumentsFor(t testing.TB, method reflect.Type, version psych.Version, id string) [][]any {
	lists := [][]any{nil}
	hasID := false
	for i := range method.NumIn() {
		var choices []any
		switch parameter := method.In(i); {
		case parameter == reflect.TypeFor[context.Context]():
			choices = []any{t.Context()}
		case parameter == reflect.TypeFor[psych.Version]():
			choices = []any{version}
		case parameter.Kind() == reflect.String && i == 1:
			choices = []any{id}
			hasID = true
		case parameter.Kind() == reflect.String && method.In(i-1) == reflect.TypeFor[psych.Version]():
			choices = []any{"a message"}
		case parameter.Kind() == reflect.String:
			choices = []any{""} // selects the only waiting call
		case parameter.Kind() == reflect.Int:
			choices = []any{1} // a score
		case parameter.Kind() == reflect.Int64:
			choices = []any{int64(0), int64(1)} // a sequence number
		case parameter == reflect.TypeFor[psych.StreamOptions]():
			choices = []any{psych.StreamOptions{}, psych.StreamOptions{Retries: true}}
		case parameter == reflect.TypeFor[json.RawMessage]():
			choices = []any{json.RawMessage(handleAnswer)}
		case parameter == reflect.TypeFor[[]psych.DecisionOption]():
			choices = []any{psych.Seen(0)}
		case parameter == reflect.TypeFor[[]psych.StartOption]() && hasID:
			choices = []any{psych.Following(id), psych.Replacing(id), psych.Steer(), psych.Interrupt(), psych.Key("a key")}
		case parameter == reflect.TypeFor[[]psych.StartOption]():
			choices = []any{psych.Following(id)}
		case parameter == reflect.TypeFor[journal.Filter]():
			choices = []any{
				journal.Filter{},
				journal.Filter{Query: journal.Query{Tenant: harness.Acme.Tenant, Principal: harness.Acme.Principal}},
				journal.Filter{Query: journal.Query{RunID: id}},
				journal.Filter{Query: journal.Query{Before: id}},
				journal.Filter{Conversation: id},
				journal.Filter{Text: id},
			}
		default:
			t.Fatalf("the test cannot pass a %s", parameter)
		}
		var longer [][]any
		for _, list := range lists {
			for _, choice := range choices {
				longer = append(longer, append(list[:len(list):len(list)], choice))
			}
		}
		lists = longer
	}
	return lists
}

// describeCalls calls a method in each way that passes id, and describes the results, with id replaced by "ID". Of an
// iterator, it describes the first element.
func describeCalls(t testing.TB, method reflect.Value, version psych.Version, id string) string {
	var outcomes strings.Builder
	for _, list := range argumentsFor(t, method.Type(), version, id) {
		var arguments []reflect.Value
		for _, argument := range list {
			arguments = append(arguments, reflect.ValueOf(argument))
		}
		results := method.Call(arguments)
		if results[0].Kind() == reflect.Func {
			for element, err := range results[0].Seq2() {
				results = []reflect.Value{element, err}
				break
			}
		}
		for _, result := range results {
			if err, isError := result.Interface().(error); isError {
				fmt.Fprintln(&outcomes, failure.KindOf(err), err)
				continue
			}
			if result.IsZero() { // an empty record has no JSON form
				fmt.Fprintln(&outcomes, "zero")
				continue
			}
			encoded, err := json.Marshal(result.Interface())
			check(t, err)
			fmt.Fprintf(&outcomes, "%s\n", encoded)
		}
	}
	return strings.ReplaceAll(outcomes.String(), id, "ID")
}

// Every method of a handle gets the IDs of Ann's Runs in each state. For any other Scope, the outcome must be that of an
// ID that does not exist, and must differ from the outcome for a handle that may see those Runs.
func TestHandles_TreatOtherScopesAsAbsent(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{Tenants: perUserTokens(1_000_000)})
		ann := d.runtime.As(harness.Acme)
		var ids []string
		for _, input := range []string{refundScript, questionScript, delegateScript, "fail", "hello"} {
			id, _, _ := d.run(ann, input)
			ids = append(ids, id)
		}
		_, err := ann.Send(t.Context(), ids[4], d.version, "hang")
		check(t, err)
		before := d.settledRuns()
		ids = nil
		for _, run := range before {
			ids = append(ids, run.RunID)
		}
		if len(ids) != 7 {
			t.Fatalf("want six Runs and a sub-agent's, got %v", ids)
		}

		globex := psych.Scope{Tenant: "globex", Principal: "ann"}
		strangers := map[string]any{
			"another tenant":            d.runtime.As(globex),
			"another user":              d.runtime.As(psych.Scope{Tenant: "acme", Principal: "bob"}),
			"the tenant without a user": d.runtime.As(psych.Scope{Tenant: "acme"}),
			"no Scope":                  d.runtime.As(psych.Scope{}),
			"another tenant's approver": d.runtime.AsApprover(globex),
			"a group's approver":        d.runtime.AsApprover(bobScope).OnlyFor("finance"),
			"an approver of no tenant":  d.runtime.AsApprover(psych.Scope{Principal: "ann"}),
		}
		absent := map[string]string{}
		for who, stranger := range strangers {
			for method, call := range actionsOf(stranger) {
				want := describeCalls(t, call, d.version, "run_absent")
				absent[who+method.Name] = want
				for _, id := range ids {
					if got := describeCalls(t, call, d.version, id); got != want || strings.Contains(got, `:"run_`) {
						t.Errorf("%s of %s returns\n%sand for an unknown ID\n%s", method.Name, who, got, want)
					}
				}
			}
		}
		if after := d.settledRuns(); !reflect.DeepEqual(after, before) {
			t.Errorf("the Runs changed from %+v to %+v", before, after)
		}

		entitled := map[string]any{"another user": ann, "another tenant's approver": d.runtime.AsApprover(bobScope)}
		for instead, handle := range entitled {
			for method, call := range actionsOf(handle) {
				// The oldest Run is suspended or has finished, so no method blocks on it.
				id := ids[len(ids)-1]
				if method.Name == "DeleteConversation" { // the other methods still need that Run
					id = ids[0]
				}
				if got := describeCalls(t, call, d.version, id); got == absent[instead+method.Name] {
					t.Errorf("%s does not reach Ann's Runs for anyone, so it was not tested:\n%s", method.Name, got)
				}
			}
		}
	})
}

func TestHandles_FailOnceTheTenantIsErased(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		id, _, _ := d.run(d.runtime.As(harness.Acme), refundScript)
		check(t, d.runtime.Admin().StartTenantErasure(t.Context(), "acme"))
		for _, handle := range []any{d.runtime.As(harness.Acme), d.runtime.AsApprover(bobScope), d.runtime.AsApprover(bobScope).OnlyFor("finance")} {
			for method, call := range actionsOf(handle) {
				want := len(argumentsFor(t, call.Type(), d.version, id))
				if got := describeCalls(t, call, d.version, id); strings.Count(got, string(failure.KindAccessDenied)) != want {
					t.Errorf("%s returns\n%s", method.Name, got)
				}
			}
		}
	})
}

func TestUser_KeyIsNotSharedWithOtherScopes(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		owners := map[string]psych.Scope{}
		for _, scope := range []psych.Scope{harness.Acme, bobScope, {Tenant: "acme"}, {Tenant: "globex", Principal: "ann"}} {
			id, _, err := d.run(d.runtime.As(scope), "for "+scope.String(), psych.Key("ticket"))
			check(t, err)
			if other, taken := owners[id]; taken {
				t.Errorf("%s got the Run of %s", scope, other)
			}
			owners[id] = scope
		}
		ann := d.runtime.As(harness.Acme)
		other, _, _ := d.run(ann, "hello")
		_, err := ann.Admit(t.Context(), d.version, "a follow-up", psych.Key("ticket"), psych.Following(other))
		wantFailureOf(t, err, failure.KindInvalidArguments)
	})
}

// Reading such a Run for a follow-up fails with an error of its own, which must not reach another user.
func TestUser_FollowingDoesNotRevealAnUnreadableRun(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		const id = "run_unreadable"
		check(t, d.runtime.Runs().Store().Append(t.Context(), id, 0, []journal.Record{
			{RunID: id, Seq: 1, Entry: journal.RunStarted{Scope: harness.Acme, Spec: "desk", Definition: d.version.Canonical()}},
			{RunID: id, Seq: 2, Entry: journal.ToolCallFinished{CallID: "never requested"}},
			{RunID: id, Seq: 3, Entry: journal.RunFinished{State: journal.StateCompleted}},
		}))
		admit := reflect.ValueOf(d.runtime.As(bobScope).Admit)
		if got, want := describeCalls(t, admit, d.version, id), describeCalls(t, admit, d.version, "run_absent"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
