package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cmd/internal/demo"
	"github.com/psych-systems/psych-go/secret"
)

func (p *program) demoCommand() *cobra.Command {
	var console bool
	var port uint16
	var keep, address, worker string
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Watch two tenants, an approval and two crashes, with no setup or network",
		Long: `Run an example agent for two tenants. It takes about 15 seconds, and needs no setup,
network or input.

The demo starts an MCP server with OAuth on loopback, and a worker process with a
temporary SQLite store. Only the model is simulated. Tokens expire, a refund waits for
approval, a connection actor panics, and the worker is killed during a refund. The
command fails unless the server's own log proves that each call carried its own
tenant's token, and that each refund was made once.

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
			if worker != "" {
				return demo.Work(cmd.Context(), worker, p.in, p.out, logger)
			}
			if console {
				p.note("preparing demo Runs")
				return demo.Console(cmd.Context(), demo.ConsoleOptions{Port: port, Ready: p.printConsole, Logger: logger})
			}
			return p.playDemo(cmd, keep, logger)
		},
	}
	cmd.Flags().BoolVar(&p.asJSON, "json", false, "print each record of the Runs as JSON")
	cmd.Flags().StringVar(&keep, "keep", "", "keep the demo's files in `DIR`, as a deployment to start from")
	cmd.Flags().StringVar(&address, "desk", "", "serve only the demo's MCP server on `HOST:PORT`, until interrupted")
	cmd.Flags().BoolVar(&console, "console", false, "serve the web console with live demo Runs, until interrupted")
	cmd.Flags().Uint16Var(&port, "port", 0, "serve the console on this `PORT` (default: a free one)")
	cmd.Flags().StringVar(&worker, "worker", "", "be the demo's worker process, for the deployment in `DIR`")
	_ = cmd.Flags().MarkHidden("worker")
	_ = cmd.MarkFlagDirname("keep")
	cmd.MarkFlagsMutuallyExclusive("desk", "keep")
	cmd.MarkFlagsMutuallyExclusive("desk", "json")
	for _, other := range []string{"desk", "keep", "json"} {
		cmd.MarkFlagsMutuallyExclusive("console", other)
	}
	return cmd
}

func (p *program) playDemo(cmd *cobra.Command, keep string, logger *zap.Logger) error {
	options := demo.Options{
		Out:      p.out,
		Keep:     keep,
		Logger:   logger,
		LogFlags: []string{"--log-level=" + p.logLevel, fmt.Sprint("--log-json=", p.logJSON)},
	}
	if p.asJSON {
		options.PrintJSON = p.printJSON
	}
	if cmd.Flags().Changed("log-level") {
		options.WorkerLog = p.errs
	}
	// By default, a closed terminal or a pipe such as "| head" ends the process before the demo can delete its files.
	// Catching SIGPIPE makes the write fail instead.
	ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGHUP)
	defer stop()
	brokenPipe := make(chan os.Signal, 1)
	signal.Notify(brokenPipe, syscall.SIGPIPE)
	defer signal.Stop(brokenPipe)
	return demo.Run(ctx, options)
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
