// Command approval suspends a Run for approval and continues it in a later process.
//
// Without arguments it starts a Run and prints its ID. Given that ID, it shows the held call, asks for approval and
// continues the Run. State is kept in approval.db in the current directory.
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

func step(ctx context.Context, in io.Reader, out io.Writer, runID string) error {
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
			scripted.Turn{Text: "Your request has been decided."},
		)),
	})
	if err != nil {
		return err
	}
	defer func() { _ = runtime.Close(ctx) }()
	go func() { _ = runtime.Serve(ctx) }() // executes new and approved Runs until Close

	ann := runtime.As(psych.Scope{Tenant: "acme", Principal: "ann"})
	if runID == "" {
		runID, err = requestRefund(ctx, ann)
	} else {
		// The ID comes from outside, and needs no check: Bob's handle reaches only the Runs of acme.
		err = decide(ctx, in, out, runtime.AsApprover(psych.Scope{Tenant: "acme", Principal: "bob"}), runID)
	}
	if err != nil {
		return err
	}
	result, err := ann.Wait(ctx, runID)
	if result.State == psych.StateSuspended {
		fmt.Fprintln(out, result.Waits[0].Name, "needs approval; run this again with", runID)
	} else {
		fmt.Fprintln(out, result.Text)
	}
	return err
}

func requestRefund(ctx context.Context, user psych.User) (runID string, _ error) {
	version, err := psych.ParseSpec("support.yaml", []byte("{name: support, model: scripted, tools: [refund]}"))
	if err != nil {
		return "", err
	}
	return user.Admit(ctx, version, "Refund my order.")
}

func main() {
	flag.Parse()
	if err := step(context.Background(), os.Stdin, os.Stdout, flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
