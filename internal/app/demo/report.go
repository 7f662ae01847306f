package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/app/terminal"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/spec"
)

// demoRuns holds each tenant's input, in the order of the report.
var demoRuns = []struct{ tenant, input string }{
	{"acme", "Order 1042 arrived broken: refund it, and delete it. And where is order 1043?"},
	{"globex", "Refund order 77, and tell me what is in order 1042."},
}

type demonstration struct {
	Options
	runtime   *psych.Runtime
	version   spec.Version
	desk      *Desk
	approvals approval.Rules
}

// start starts all tenants' Runs concurrently.
func (d *demonstration) start(ctx context.Context) ([]*psych.Run, error) {
	runs := make([]*psych.Run, len(demoRuns))
	for i, request := range demoRuns {
		started, err := d.runtime.Start(ctx, messages.Scope{Tenant: request.tenant}, d.version, request.input)
		if err != nil {
			return nil, err
		}
		runs[i] = started
	}
	return runs, nil
}

func (d *demonstration) printRecords(ctx context.Context) error {
	runs, err := d.start(ctx)
	if err != nil {
		return err
	}
	var printing sync.Mutex
	var following sync.WaitGroup
	failures := make([]error, len(runs))
	for i, run := range runs {
		following.Go(func() {
			for record := range run.Records() {
				printing.Lock()
				failures[i] = cmp.Or(failures[i], d.PrintJSON(record))
				printing.Unlock()
			}
		})
	}
	following.Wait()
	return cmp.Or(cmp.Or(failures...), d.verify(runs))
}

// printReport prints a readable report. It shows one tenant after the other, although their Runs are
// concurrent.
func (d *demonstration) printReport(ctx context.Context) error {
	paint, width := terminal.ColorFor(d.Out), min(terminal.Width(d.Out), 110)
	d.printLines(paint.Head("One process, one MCP server, one agent, two tenants"), "")
	d.printLines("  server   "+d.desk.URL()+", Streamable HTTP, one token per tenant",
		"  agent    support.yaml, version "+d.version.Hash()[:12],
		"  egress   127.0.0.1 only", "")
	if err := d.printTools(ctx, paint); err != nil {
		return err
	}
	runs, err := d.start(ctx)
	if err != nil {
		return err
	}
	for i, run := range runs {
		d.printLines("", paint.Head(demoRuns[i].tenant+" asks: ")+demoRuns[i].input)
		transcript := terminal.NewTranscript(paint, width-2)
		for record := range run.Records() {
			lines := transcript.Lines(record)
			switch entry := record.Entry.(type) {
			case journal.RunStarted:
				continue // the heading already shows the input
			case journal.RunFinished:
				lines = append(lines, transcript.Answer(entry.Text)...)
			}
			d.printLines(indented(lines)...)
		}
	}
	if err := d.verify(runs); err != nil {
		return err
	}
	d.printAudit(paint)
	return nil
}

func (d *demonstration) printTools(ctx context.Context, paint terminal.Color) error {
	classes := map[string]string{}
	availability := map[string]map[string]string{}
	for _, request := range demoRuns {
		found, err := d.runtime.Tools(ctx, messages.Scope{Tenant: request.tenant}, d.version)
		if err != nil {
			return err
		}
		availability[request.tenant] = map[string]string{}
		for _, tool := range found.Tools {
			classes[tool.Name] = tool.Class
			availability[request.tenant][tool.Name] = d.availability(tool)
		}
	}
	row := func(cells ...string) string {
		return strings.TrimRight(fmt.Sprintf("  %-21s %-12s %-21s %s", cells[0], cells[1], cells[2], cells[3]), " ")
	}
	d.printLines(paint.Head(row("Tools offered", "class", "to acme", "to globex")))
	for _, name := range slices.Sorted(maps.Keys(classes)) {
		cells := []string{name, classes[name]}
		for _, request := range demoRuns {
			cells = append(cells, cmp.Or(availability[request.tenant][name], "not listed by server"))
		}
		d.printLines(row(cells...))
	}
	return nil
}

func (d *demonstration) availability(tool offer.Explained) string {
	if tool.ExcludedBy != "" {
		return "no: " + string(tool.ExcludedBy) + " plane"
	}
	if held, _ := d.approvals.Hold(tool.Name, narrow.Class(tool.Class)); held {
		return "yes, with approval"
	}
	return "yes"
}

// verify checks the server's audit log against the records: the calls that carried a tenant's token must be
// exactly those that the tenant's Run made.
func (d *demonstration) verify(runs []*psych.Run) error {
	if slices.ContainsFunc(d.desk.audit.Entries(), func(entry auditEntry) bool { return entry.Tenant == "" }) {
		return failed(errors.New("the server received a request without a valid token"))
	}
	for i, run := range runs {
		tenant := demoRuns[i].tenant
		result, err := run.Wait(context.Background())
		if err != nil {
			return failed(err)
		}
		if result.State != journal.StateCompleted {
			return failed(fmt.Errorf("the Run of %s ended %s", tenant, result.State))
		}
		var made, received []string
		for record := range run.Records() {
			if call, ok := record.Entry.(journal.ToolCallStarted); ok {
				made = append(made, call.Tool+" "+compact(call.Arguments))
			}
		}
		for _, call := range d.calls(tenant) {
			received = append(received, call.Tool+" "+call.Arguments)
		}
		slices.Sort(made)
		slices.Sort(received)
		if !slices.Equal(made, received) {
			return failed(fmt.Errorf("the Run of %s recorded the calls %v, but the server received %v with its token", tenant, made, received))
		}
	}
	return nil
}

// calls returns the tool calls that carried a tenant's token.
func (d *demonstration) calls(tenant string) []auditEntry {
	return slices.DeleteFunc(d.desk.audit.Entries(), func(entry auditEntry) bool {
		return entry.Tenant != tenant || entry.Tool == ""
	})
}

// printAudit prints the server's audit log, which must have been verified.
func (d *demonstration) printAudit(paint terminal.Color) {
	d.printLines("", paint.Head("Server request log"))
	for _, request := range demoRuns {
		requests := 0
		for _, entry := range d.desk.audit.Entries() {
			if entry.Tenant == request.tenant {
				requests++
			}
		}
		var calls []string
		for _, call := range d.calls(request.tenant) {
			calls = append(calls, call.Tool+" "+call.Arguments)
		}
		d.printLines(fmt.Sprintf("  %-18s %d requests, %d of them calls:", request.tenant+"'s token", requests, len(calls)))
		d.printLines("    " + strings.Join(calls, ", "))
	}
	files := "runtime demo --keep DIR saves the demo's Spec, configuration, secrets and model scripts."
	if d.Keep != "" {
		files = "The demo's files are in " + d.Keep + "; see runtime.yaml for how to use them."
	}
	d.printLines("  "+paint.Good("Every call carried its own tenant's token."), "", files)
}

func (d *demonstration) printLines(lines ...string) {
	for _, line := range lines {
		fmt.Fprintln(d.Out, line)
	}
}

func indented(lines []string) []string {
	for i := range lines {
		lines[i] = "  " + lines[i]
	}
	return lines
}
