package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// approver is the user in whose name the demo approves calls.
const approver = "ann"

// orderPrefix matches the start of a lookup's result, which repeats the call's argument.
var orderPrefix = regexp.MustCompile(`^order \d+: `)

// followedRun is a Run whose records the demo prints.
type followedRun struct {
	id, tenant string
	// printed is the sequence number of the last printed record.
	printed int64
	// call describes the Run's latest call, as in "refund_order 77". Its calls are never parallel.
	call string
}

// queue stores a new Run for the worker.
func (d *demonstration) queue(ctx context.Context, tenant, input string) (*followedRun, error) {
	id, err := d.runtime.Admit(ctx, messages.Scope{Tenant: tenant}, d.version, input)
	if err != nil {
		return nil, err
	}
	d.facts.tenantOfRun[id] = tenant
	return &followedRun{id: id, tenant: tenant}, nil
}

func (d *demonstration) finish(ctx context.Context, run *followedRun) error {
	return d.follow(ctx, run, journal.TypeRunFinished)
}

// follow prints a Run's new records, up to the next one of a type. It approves the calls that wait, and fails if the Run does.
func (d *demonstration) follow(ctx context.Context, run *followedRun, until journal.Type) error {
	for record, err := range d.runtime.Follow(ctx, run.id, run.printed) {
		if err != nil {
			return err
		}
		run.printed = record.Seq
		d.record(record)
		d.describe(run, record.Entry)
		if d.err != nil {
			return d.err
		}
		if err := d.react(ctx, run, record.Entry); err != nil {
			return err
		}
		if record.Entry.Type() == until {
			return nil
		}
	}
	return fmt.Errorf("the Run of %s has no record %s", run.tenant, until)
}

func (d *demonstration) react(ctx context.Context, run *followedRun, entry journal.Entry) error {
	switch entry := entry.(type) {
	case journal.Suspended:
		if entry.Reason == journal.ReasonApproval {
			d.facts.approved[run.id] = time.Now()
			return d.runtime.Runs().Approve(ctx, run.id, entry.CallID, approver, psych.Seen(run.printed))
		}
	case journal.RunFinished:
		if entry.Error != nil {
			return fmt.Errorf("the Run of %s failed: %s", run.tenant, entry.Error.Message)
		}
	}
	return nil
}

// describe prints what a record means, in plain words.
func (d *demonstration) describe(run *followedRun, entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.RunStarted:
		d.line(run.tenant, "asks %q", entry.Input)
	case journal.Suspended:
		if entry.Reason == journal.ReasonApproval {
			d.line(run.tenant, "%s is %s, so the Run waits in the store for approval", describeCall(entry.Tool, entry.Arguments), entry.Class)
		}
	case journal.Resumed:
		if entry.Reason == journal.ReasonApproval {
			d.line(entry.By, "approves it")
		}
	case journal.TakeoverStarted:
		d.line("worker", "process %d takes over the Run", d.worker.pid())
	case journal.ToolCallStarted:
		run.call = describeCall(entry.Tool, entry.Arguments)
	case journal.ToolCallFinished:
		d.line(run.tenant, "%s %s", run.call, d.describeOutcome(run, entry))
	}
}

func (d *demonstration) describeOutcome(run *followedRun, call journal.ToolCallFinished) string {
	received, wasReceived := d.desk.audit.accepted(run.id, call.CallID)
	switch {
	case call.Outcome == journal.OutcomeUnknown:
		return "is recorded as unknown and is not sent again; the model checks the order"
	case call.Outcome != journal.OutcomeOK || !wasReceived:
		return "failed, so the model tries again: " + call.Result
	default:
		return fmt.Sprintf("with %s's token #%d: %s", received.Tenant, received.Token, orderPrefix.ReplaceAllString(call.Result, ""))
	}
}

func describeCall(tool string, arguments json.RawMessage) string {
	return tool + "(" + orderNumber.FindString(string(arguments)) + ")"
}
