// Command service embeds the runtime from runtime.yaml, and answers each line "TENANT QUESTION" of its standard input,
// which stands in for your job queue. "service runtime COMMAND" operates it, with the same file, tools and secrets.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/runtimecmd"
)

// options holds what a file cannot say. shop.go stands in for your own code.
var options = runtimecmd.Options{
	Tools:   []psych.HostTool{psych.NewTool("find_order", "Look up an order.", findOrder).ReadOnly()},
	Secrets: vault{},
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == "runtime" {
		os.Args = slices.Delete(os.Args, 1, 2)
		runtimecmd.Main(options) // exits
	}
	if err := serve(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func serve() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	service, err := runtimecmd.Open(ctx, "runtime.yaml", runtimecmd.OpenOptions{Options: options})
	if err != nil {
		return err
	}
	go func() {
		for range hangups {
			_ = service.Reload(ctx) // it logs a failure, and keeps the previous settings
		}
	}()
	go func() {
		for jobs := bufio.NewScanner(os.Stdin); jobs.Scan(); {
			tenant, question, _ := strings.Cut(jobs.Text(), " ")
			text, err := answer(ctx, service, tenant, question)
			if err != nil {
				text = "failed: " + err.Error()
			}
			fmt.Fprintf(os.Stdout, "%s: %s\n", tenant, text)
		}
	}()
	err = service.Runtime().Serve(ctx) // executes Runs until a signal arrives
	return errors.Join(err, service.Close())
}

func answer(ctx context.Context, service *runtimecmd.Service, tenant, question string) (string, error) {
	agent, err := service.Spec("support") // for each Run, because a reload may replace it
	if err != nil {
		return "", err
	}
	user := service.Runtime().As(psych.Scope{Tenant: tenant, Principal: "ann"}) // reaches no other Scope's Runs
	id, err := user.Admit(ctx, agent, question)
	if err != nil {
		return "", err
	}
	result, err := user.Wait(ctx, id)
	return result.Text, err
}
