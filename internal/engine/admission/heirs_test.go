package admission

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// This file builds what [inheritanceTable] describes: a follow-up, a retry, a sub-agent and a case, all from one Run.

// sourceID is that Run's ID, and topID that of its parent, if it has one.
const sourceID, topID = "run_source", "run_top"

var (
	sourceTime   = time.Date(2026, 3, 2, 8, 0, 0, 0, time.UTC)
	plainHistory = []model.Message{{Role: model.RoleUser, Text: "Hello."}, {Role: model.RoleAssistant, Text: "Hello, Ann."}}
	// reorderedOutput is an OutputOrder for the Spec of [plainStart], whose own schemas are in the canonical order.
	reorderedOutput = specWithOutput("", `{"type":"object","properties":{"a":{},"b":{}}}`).OutputOrder()
)

// supportSpec returns a Spec that turns on every feature on which the inheritance of a field depends.
func supportSpec(instructions string) spec.Version {
	return specWithOutput(instructions, `{"properties":{"a":{},"b":{}},"type":"object"}`)
}

func specWithOutput(instructions string, output spec.JSON) spec.Version {
	helper := spec.Spec{
		Name:         "helper",
		Model:        spec.Model{Model: "m"},
		Instructions: instructions,
		OutputSchema: output,
		Context:      []string{spec.ContextTime},
	}
	root := helper
	root.Name = "support"
	root.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
	root.ClientTools = true
	root.Files = true
	root.Memory = &spec.Memory{}
	version, err := spec.New(root)
	if err != nil {
		panic(err)
	}
	return version
}

// plainStart returns the first entry of a Run without options.
func plainStart() journal.RunStarted {
	version := supportSpec("")
	return journal.RunStarted{
		Spec:       version.Name(),
		Version:    version.Hash(),
		Definition: version.Canonical(),
		Scope:      ann,
		Input:      "Refund it.",
		History:    plainHistory,
		Guard:      behaviour.ListsStoppedWrites,
	}
}

// heir is a [journal.RunStarted] or an [evalcase.Case] that was built from a Run, or the error that prevented it.
type heir struct {
	value any
	err   error
}

type heirs struct{ followUp, retry, subAgent, recorded heir }

// untilDelegation returns the entries of a Run up to the start of its call c1, which is a call of its sub-agent.
func untilDelegation(started journal.RunStarted, childID string) []journal.Entry {
	const task = `{"task":"Find the order."}`
	entries := []journal.Entry{started}
	if started.Queued {
		joined := journal.HistoryJoined{History: started.History}
		started.History = nil
		entries = []journal.Entry{started, joined}
	}
	return append(entries,
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "c1", Name: "helper", Arguments: task}}},
		journal.ToolCallStarted{CallID: "c1", Name: "helper", Arguments: json.RawMessage(task), Child: childID},
	)
}

// heirsOf stores a Run that has the given first entry, calls its sub-agent and then fails. It returns what the runtime
// builds from that Run.
func heirsOf(t *testing.T, started journal.RunStarted) heirs {
	t.Helper()
	ctx := t.Context()
	entries := untilDelegation(started, runstore.ChildID(sourceID, 1))
	delegated := len(entries)
	entries = append(entries,
		journal.ToolCallFinished{CallID: "c1", Name: "helper", Outcome: journal.OutcomeOK, Result: "Order 7."},
		journal.RunFinished{State: journal.StateFailed, Error: &journal.Error{Kind: failure.KindModelError, Message: "the model is down"}},
	)
	records := runstore.Numbered(sourceID, 0, sourceTime, entries...)
	store := memory.New(0)
	if started.Parent != nil {
		testfail.On(t, store.Append(ctx, topID, 0, runstore.Numbered(topID, 0, sourceTime, untilDelegation(plainStart(), sourceID)...)))
	}
	testfail.On(t, store.Append(ctx, sourceID, 0, records))

	a := &Admitter{
		Store:        store,
		Features:     storeext.Resolve(store),
		Planes:       policy.NewPlanes(&policy.Policy{}, nil),
		Gate:         func(string) gate.Rules { return gate.Rules{Process: &gate.Settings{}} },
		HistoryLimit: 1 << 20,
		Clock:        func() time.Time { return sourceTime.Add(time.Hour) },
	}
	return heirs{
		followUp: admitted(ctx, a, Request{Scope: ann, Version: supportSpec(""), Input: "And now?", Follows: sourceID}),
		retry:    retryOfSource(ctx, a),
		subAgent: subAgentOf(records[:delegated]),
		recorded: caseOfSource(ctx, store),
	}
}

// admitted returns the first entry of the Run for a request.
func admitted(ctx context.Context, a *Admitter, r Request) heir {
	r.Position.ID = "run_heir"
	checked, err := Validate(r)
	if err != nil {
		return heir{err: err}
	}
	if err := a.inherit(ctx, &checked); err != nil {
		return heir{err: err}
	}
	return heir{value: a.newFirstRecord(ctx, &checked).entry}
}

func retryOfSource(ctx context.Context, a *Admitter) heir {
	request, err := a.PlanRetry(ctx, Request{}, sourceID)
	if err != nil {
		return heir{err: err}
	}
	return admitted(ctx, a, request)
}

// subAgentOf returns the first entry of the sub-agent whose call starts with the last of its parent's records.
func subAgentOf(records []journal.Record) heir {
	var parent journal.State
	for _, record := range records {
		if err := parent.Apply(record); err != nil {
			return heir{err: err}
		}
	}
	version, err := storedspec.OfRun(context.Background(), "the parent's Spec", parent.Started)
	if err != nil {
		return heir{err: err}
	}
	started, _ := runstore.Delegations(&parent)[0].Start(version, sourceTime)
	return heir{value: started}
}

func caseOfSource(ctx context.Context, store journal.Store) heir {
	file, err := evalcase.Export(ctx, store, sourceID)
	if err != nil {
		return heir{err: err}
	}
	recorded, _, err := evalcase.Parse("case.yaml", file)
	if err != nil {
		return heir{err: err}
	}
	return heir{value: *recorded}
}
