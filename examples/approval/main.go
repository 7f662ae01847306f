// Command approval suspends a Run for approval and continues it in a later process.
//
// Without arguments it starts a Run and prints the IDs of the Run and its held call. Given those IDs, it approves the
// call and continues the Run. State is kept in approval.db in the current directory.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model/scripted"
)

func step(ctx context.Context, out io.Writer, runID, callID string) error {
	store, err := sqlite.Open(ctx, "approval.db")
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()

	refund := psych.NewTool("refund", "Refund the order.", func(context.Context, psych.Scope, struct{}) (string, error) {
		fmt.Fprintln(out, "refunding")
		return "refunded", nil
	})
	runtime, err := psych.New(psych.Options{
		Store: store,
		Tools: []psych.HostTool{refund.Destructive()},
		Model: psych.UseModel(scripted.New(
			scripted.Turn{ToolCalls: []scripted.Call{{Name: "refund"}}},
			scripted.Turn{Text: "Your order is refunded."},
		)),
	})
	if err != nil {
		return err
	}
	defer func() { _ = runtime.Close(ctx) }()

	run, err := startOrApprove(ctx, runtime, runID, callID)
	if err != nil {
		return err
	}
	result, err := run.Wait(ctx)
	if result.State == psych.StateSuspended {
		fmt.Fprintln(out, result.Waits[0].Name, "needs approval; run this again with", run.ID(), result.Waits[0].CallID)
	} else {
		fmt.Fprintln(out, result.Text)
	}
	return err
}

func startOrApprove(ctx context.Context, runtime *psych.Runtime, runID, callID string) (*psych.Run, error) {
	if runID != "" {
		if err := runtime.Runs().Approve(ctx, runID, callID, "approver"); err != nil {
			return nil, err
		}
		// A process that calls runtime.Serve would continue the Run without this.
		return runtime.Resume(ctx, runID)
	}
	version, err := psych.ParseSpec("support.yaml", []byte("{name: support, model: scripted, tools: [refund]}"))
	if err != nil {
		return nil, err
	}
	return runtime.Start(ctx, psych.Scope{Tenant: "acme"}, version, "Refund my order.")
}

func main() {
	flag.Parse()
	if err := step(context.Background(), os.Stdout, flag.Arg(0), flag.Arg(1)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
