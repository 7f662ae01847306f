package compat_test

import (
	"context"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

func TestBinaryKeys_IdentifyOneRunEach(t *testing.T) {
	t.Parallel()
	rt := harness.Start(t, psych.Options{Store: harness.NewStore(t)})
	scope := psych.Scope{Tenant: "acme"}
	agent := harness.Agent(t, nil)
	conversation, err := rt.Admit(t.Context(), scope, agent, "first")
	check(t, err)
	const input = "caf\xe9" // the store changes it, but a repeat must still match
	for name, admit := range map[string]func(context.Context, psych.StartOption) (string, error){
		"Admit": func(ctx context.Context, key psych.StartOption) (string, error) {
			return rt.Admit(ctx, scope, agent, input, key)
		},
		"Send": func(ctx context.Context, key psych.StartOption) (string, error) {
			return rt.Send(ctx, scope, conversation, agent, input, key)
		},
	} {
		seen := map[string]bool{}
		for _, key := range []string{latinKey, otherLatinKey, "m\ufffdller", "psych.bytes:6dfc6c6c6572", "\x00\xff"} {
			first, err := admit(t.Context(), psych.Key(key))
			check(t, err)
			second, err := admit(t.Context(), psych.Key(key))
			check(t, err)
			if first != second || seen[first] {
				t.Errorf("%s with %q returned %s and %s, after %v", name, key, first, second, seen)
			}
			seen[first] = true
		}
	}
}

func TestBinaryKeys_FindTheRunWithTheOldID(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	rt := harness.Start(t, psych.Options{Store: store})
	scope := psych.Scope{Tenant: "acme"}
	agent := harness.Agent(t, nil)

	// Copy a Run to the ID that 0.10.0 derived from both keys.
	template, err := rt.Admit(t.Context(), scope, agent, "job", psych.Key("m\ufffdller"))
	check(t, err)
	records, err := rt.Runs().Records(t.Context(), template, 0)
	check(t, err)
	old := admission.LossyRunID(scope, latinKey)
	records[0].RunID = old
	check(t, store.Append(t.Context(), old, 0, records[:1]))

	repeat, err := rt.Admit(t.Context(), scope, agent, "job", psych.Key(latinKey))
	check(t, err)
	other, err := rt.Admit(t.Context(), scope, agent, "another job", psych.Key(otherLatinKey))
	check(t, err)
	if repeat != old || other == old {
		t.Errorf("the repeat got %s and another job got %s; the old Run is %s", repeat, other, old)
	}
}

func TestBinaryScope_StoresNoRun(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	rt := harness.Start(t, psych.Options{Store: store, Model: harness.ByInput()})
	agent := harness.Agent(t, nil)
	for _, scope := range []psych.Scope{{Tenant: "m\xfcller"}, {Tenant: "acme", Principal: "m\xfcller"}} {
		_, startErr := rt.Start(t.Context(), scope, agent, "hello")
		_, admitErr := rt.Admit(t.Context(), scope, agent, "hello")
		_, sendErr := rt.Send(t.Context(), scope, "", agent, "hello")
		for _, err := range []error{startErr, admitErr, sendErr} {
			if failure.KindOf(err) != failure.KindInvalidArguments || !strings.Contains(err.Error(), "encode the name") {
				t.Errorf("%q: got %v", scope, err)
			}
		}
	}
	_, err := rt.Admit(t.Context(), psych.Scope{Tenant: "müller", Principal: "m\ufffdller"}, agent, "hello")
	check(t, err)
	if runs, err := store.Runs(t.Context(), journal.Query{Limit: 10}); len(runs) != 1 {
		t.Errorf("got %d Runs and %v, want only that of the valid Scope", len(runs), err)
	}
}
