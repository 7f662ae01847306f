package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/internal/app/demo"
	"github.com/psych-systems/psych-go/secret"
)

func (p *program) demoCommand() *cobra.Command {
	var console bool
	var port uint16
	var keep, address string
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run an example agent for two tenants, with no setup or network",
		Long: `Run an example agent for two tenants, with no setup or network.

The demo starts a real MCP server on loopback, with one token per tenant, and runs
one agent for both tenants concurrently. A second agent delegates a task to it. The
model follows a script. Afterwards, the server's request log shows which token each
call carried.

With --console, it serves the web console on loopback and keeps starting Runs until
interrupted. It prints the URL and a token, and deletes its data on exit.`,
		Example: `  runtime demo
  runtime demo --console
  runtime demo --json | tail -1
  runtime demo --keep ./first-agent
  runtime demo --desk 127.0.0.1:7070`,
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if port != 0 && !console {
				return usageError("--port requires --console", nil)
			}
			if address != "" {
				return p.serveDesk(cmd.Context(), address)
			}
			logger, err := p.logger()
			if err != nil {
				return err
			}
			if console {
				p.note("preparing demo Runs")
				return demo.Console(cmd.Context(), demo.ConsoleOptions{Port: port, Ready: p.printConsole, Logger: logger})
			}
			options := demo.Options{Out: p.out, Keep: keep, Logger: logger}
			if p.asJSON {
				options.PrintJSON = p.printJSON
			}
			return demo.Run(cmd.Context(), options)
		},
	}
	cmd.Flags().BoolVar(&p.asJSON, "json", false, "print each record of the Runs as JSON")
	cmd.Flags().StringVar(&keep, "keep", "", "keep the demo's files in `DIR`, as a deployment to start from")
	cmd.Flags().StringVar(&address, "desk", "", "serve only the demo's MCP server on `HOST:PORT`, until interrupted")
	cmd.Flags().BoolVar(&console, "console", false, "serve the web console with live demo Runs, until interrupted")
	cmd.Flags().Uint16Var(&port, "port", 0, "serve the console on this `PORT` (default: a free one)")
	_ = cmd.MarkFlagDirname("keep")
	cmd.MarkFlagsMutuallyExclusive("desk", "keep")
	cmd.MarkFlagsMutuallyExclusive("desk", "json")
	for _, other := range []string{"desk", "keep", "json"} {
		cmd.MarkFlagsMutuallyExclusive("console", other)
	}
	return cmd
}

func (p *program) printConsole(url string, token secret.Text) {
	fmt.Fprintf(p.out, "Console: %s\nToken:   %s\n\nOpen the console and sign in with the token. Press Ctrl+C to stop.\n", url, token.Reveal())
}

// serveDesk serves only the demo's MCP server, until ctx is done.
func (p *program) serveDesk(ctx context.Context, address string) error {
	desk, err := demo.OpenDesk(ctx, address)
	if err != nil {
		return &workError{err}
	}
	defer desk.Close()
	p.note("the demo's MCP server is at %s, with the tokens token-of-acme and token-of-globex", desk.URL())
	<-ctx.Done()
	return nil
}
