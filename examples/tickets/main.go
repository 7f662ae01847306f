// Command tickets embeds the runtime with a store, a Go tool that needs approval, and a clean shutdown. It resolves one
// ticket, and exits. README.md shows how to run it.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"syscall"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/secret"
)

const support = `
name: support
model: gpt-6.2-sol
mcp_servers: [{name: shop, url: "http://127.0.0.1:7070/mcp", credential: shop, allow: [find_order]}]
tools: [refund]`

type order struct {
	ID int `json:"id" jsonschema:"the order's number"`
}

func refund(_ context.Context, scope psych.Scope, in order) (string, error) {
	fmt.Fprintf(os.Stdout, "refunding order %d of %s\n", in.ID, scope.Tenant)
	return "refunded", nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := work(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "the ticket is not resolved:", err)
		os.Exit(1)
	}
}

func work(ctx context.Context) error {
	agent, err := psych.ParseSpec("support.yaml", []byte(support))
	if err != nil {
		return err
	}
	store, err := sqlite.Open(ctx, "psych.db")
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()

	endpoint := psych.Endpoint{
		BaseURL: cmp.Or(os.Getenv("OPENAI_BASE_URL"), "https://api.openai.com/v1"),
		Key:     psych.KeyFromEnv("OPENAI_API_KEY"),
	}
	runtime, err := psych.New(psych.Options{
		Model:  endpoint.OpenAIResponses(),
		MCP:    &psych.MCP{Secrets: secret.NewEnvironment(secret.NewIdentities(secret.Text{}))},
		Tools:  []psych.HostTool{psych.NewTool("refund", "Refund an order.", refund).Destructive()},
		Store:  store,
		Logger: psych.Slog(slog.Default()),
		// The shop is on this machine. By default, only public HTTPS is allowed.
		Egress: egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}},
	})
	if err != nil {
		return err
	}
	defer func() { _ = runtime.Close(context.WithoutCancel(ctx)) }() // leaves unfinished Runs in the store

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // executes new and approved Runs, and those that an earlier process left
		if err := runtime.Serve(ctx); err != nil && ctx.Err() == nil {
			slog.Error("cannot serve", "error", err)
			cancel()
		}
	}()
	return handle(ctx, os.Stdout, runtime, agent, "ticket-1", "Refund order 1042.")
}

func handle(ctx context.Context, out io.Writer, runtime *psych.Runtime, agent psych.Version, ticket, message string) error {
	ann := runtime.As(psych.Scope{Tenant: "acme", Principal: "ann"})
	bob := runtime.AsApprover(psych.Scope{Tenant: "acme", Principal: "bob"})
	// With a key, handling the ticket again after a restart finds the same Run.
	id, err := ann.Admit(ctx, agent, message, psych.Key(ticket))
	if err != nil {
		return err
	}
	for update, err := range ann.Stream(ctx, id) {
		switch {
		case err != nil:
			return err
		case update.Wait != nil && update.Wait.Unknown != nil: // the Run keeps waiting
			return errors.New("an earlier refund may have been made, so a person must decide this one")
		case update.Wait != nil:
			// A real application shows Bob the call and its briefing, and decides it later from any goroutine or process.
			fmt.Fprintf(out, "approving %s %s\n", update.Wait.Name, update.Wait.Arguments)
			if err := bob.Approve(ctx, id, update.Wait.CallID, psych.Seen(update.Seq)); err != nil {
				return err
			}
		case update.Result != nil:
			fmt.Fprintln(out)
		case update.Reset:
			fmt.Fprintln(out, " (interrupted; starting again)")
		default:
			fmt.Fprint(out, update.Text)
		}
	}
	return nil
}
