// Command worker embeds the runtime and answers a question for each of two tenants. The agent calls an MCP server behind
// OAuth, with each tenant's own token, and SQLite stores the Runs. shop.go stands in for that server and your secrets.
//
// Without OPENAI_API_KEY, a script plays the model. For another compatible provider, also set OPENAI_BASE_URL.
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
	"path/filepath"
	"syscall"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/journal/sqlite"
)

// Both tenants use this Spec. Each has its own value for the secret that it names.
const support = `
name: support
model: gpt-6.2-sol
instructions: Answer questions about orders.
mcp_servers:
  - name: shop
    url: %[1]s/mcp
    oauth: {issuer: "%[1]s", preregistered_client_id: worker, client_secret_credential: shop-secret}
`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	shop := startShop()
	err := work(ctx, os.Stdout, shop.URL)
	shop.Close()
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func work(ctx context.Context, out io.Writer, shopURL string) error {
	agent, err := psych.ParseSpec("support.yaml", fmt.Appendf(nil, support, shopURL))
	if err != nil {
		return err
	}
	// A real worker keeps its database, so that the next process continues the unfinished Runs.
	dir, err := os.MkdirTemp("", "psych-worker")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	store, err := sqlite.Open(context.WithoutCancel(ctx), filepath.Join(dir, "psych.db"))
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()

	runtime, err := psych.New(psych.Options{
		Model:     chooseModel(),
		MCP:       &psych.MCP{Secrets: newVault()},
		Store:     store,
		DrainTime: 10 * time.Second, // lets model requests finish at shutdown
		Logger:    psych.Slog(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))),
		// Only needed because the shop is on this machine.
		Egress: egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}},
	})
	if err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	served := make(chan error, 1)
	go func() {
		defer stop()
		served <- runtime.Serve(working) // executes the Runs that Admit queues
	}()
	err = askForEachTenant(working, out, runtime, agent)
	if ctx.Err() != nil {
		fmt.Fprintln(out, "shutting down")
		err = nil
	}
	stop()

	// After a signal, ctx is done. Close needs its own context to finish the work in flight.
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 15*time.Second)
	defer cancel()
	return errors.Join(cmp.Or(<-served, err), runtime.Close(closing))
}

func askForEachTenant(ctx context.Context, out io.Writer, runtime *psych.Runtime, agent psych.Version) error {
	for _, tenant := range []string{"acme", "globex"} {
		user := runtime.As(psych.Scope{Tenant: tenant, Principal: "ann"}) // reaches no other Scope's Runs
		id, err := user.Admit(ctx, agent, "Where is order 7?")
		if err != nil {
			return err
		}
		result, err := user.Wait(ctx, id)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%s: %s\n", tenant, result.Text)
	}
	return nil
}
