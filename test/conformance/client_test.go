package conformance_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// alias is what the Spec calls the suite's server.
const alias = "suite"

// client is the client under test. It executes one Run against the suite's server and returns the exit code.
func client(url string) int {
	if err := runScenario(url); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func runScenario(url string) error {
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()
	agent, err := newAgent(os.Getenv("MCP_CONFORMANCE_CONTEXT"))
	if err != nil {
		return err
	}
	suite, err := newCredentials(os.Getenv("MCP_CONFORMANCE_CONTEXT"))
	if err != nil {
		return err
	}
	oauth, err := suite.authorization(ctx, os.Getenv("MCP_CONFORMANCE_SCENARIO"), url)
	if err != nil {
		return err
	}
	store, remove, err := newStore(ctx)
	if err != nil {
		return err
	}
	defer remove()
	runtime, err := psych.New(psych.Options{
		Model: psych.UseModel(agent), Store: store,
		MCP:       &psych.MCP{BudgetChars: 1 << 20, Secrets: suite, Redirect: fakeUser{}, Elicitation: true},
		Approvals: approval.Rules{Never: []string{"*"}},
		Egress: egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{
			netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128"),
		}},
	})
	if err != nil {
		return err
	}
	defer func() {
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		_ = runtime.Close(ending)
	}()
	version, err := spec.New(spec.Spec{
		Name: "conformance", Model: spec.Model{Model: "agent"},
		MCPServers: []spec.Server{{Name: alias, URL: url, OAuth: oauth}},
	})
	if err != nil {
		return err
	}
	run, err := runtime.Start(ctx, messages.Scope{Tenant: "suite"}, version, "Go through the scenario.")
	if err != nil {
		return err
	}
	for {
		result, err := printRecords(ctx, run)
		if err != nil || result.State != psych.StateSuspended {
			return err
		}
		for _, wait := range result.Waits {
			if err := (fakeUser{}).decide(ctx, runtime.Runs(), run.ID(), wait); err != nil {
				return err
			}
		}
		if run, err = runtime.Resume(ctx, run.ID()); err != nil {
			return err
		}
	}
}

// newStore creates a SQLite journal. Answering an elicitation later requires a durable store.
func newStore(ctx context.Context) (store journal.Store, remove func(), err error) {
	directory, err := os.MkdirTemp("", "conformance")
	if err != nil {
		return nil, nil, err
	}
	opened, err := sqlite.Open(ctx, filepath.Join(directory, "psych.db"))
	if err != nil {
		return nil, nil, err
	}
	return opened, func() {
		_ = opened.Close()
		_ = os.RemoveAll(directory)
	}, nil
}

// printRecords prints a Run's records until it finishes or is suspended.
func printRecords(ctx context.Context, run *psych.Run) (psych.Result, error) {
	for record := range run.Records() {
		line, err := json.Marshal(record)
		if err != nil {
			return psych.Result{}, err
		}
		fmt.Fprintln(os.Stderr, string(line))
	}
	return run.Wait(ctx)
}
