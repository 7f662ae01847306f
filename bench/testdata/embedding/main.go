// Command embedding is a minimal program that embeds the runtime, for the benchmarks to measure. It prints
// "ready" and then reads one command per line. "runs 100 8" executes 100 Runs, 8 at a time, and prints "done".
// It retains no finished Run.
package main

import (
	"bufio"
	"context"
	"fmt"
	"net/netip"
	"os"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

func main() {
	if err := serve(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// serve runs agents with the given model endpoint and MCP server.
func serve(endpoint, server string) error {
	runtime, err := psych.New(psych.Options{
		Model: psych.OpenAI(endpoint, nil), MCP: &psych.MCP{}, Store: memory.New(1),
		Egress: egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}},
	})
	if err != nil {
		return err
	}
	version, err := spec.New(spec.Spec{
		Name: "bench", Instructions: "Help.", Model: spec.Model{Model: "none"}, MCPServers: []spec.Server{{Name: "s", URL: server}},
	})
	if err != nil {
		return err
	}
	fmt.Println("ready")
	commands := bufio.NewScanner(os.Stdin)
	for commands.Scan() {
		var count, concurrency int
		if _, err := fmt.Sscanf(commands.Text(), "runs %d %d", &count, &concurrency); err != nil {
			return err
		}
		if err := runs(runtime, version, count, concurrency); err != nil {
			return err
		}
		fmt.Println("done")
	}
	return runtime.Close(context.Background())
}

func runs(runtime *psych.Runtime, version spec.Version, count, concurrency int) error {
	var started atomic.Int64
	group, ctx := errgroup.WithContext(context.Background())
	for range concurrency {
		group.Go(func() error {
			for started.Add(1) <= int64(count) {
				run, err := runtime.Start(ctx, messages.Scope{Tenant: "acme"}, version, "go")
				if err != nil {
					return err
				}
				if result, err := run.Wait(ctx); err != nil || result.Text != "done" {
					return fmt.Errorf("a Run ended with %q: %w", result.Text, err)
				}
			}
			return nil
		})
	}
	return group.Wait()
}
