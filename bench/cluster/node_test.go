package cluster_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/cluster/membership/postgres"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/egress"
	journal "github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	tokens "github.com/psych-systems/psych-go/tokenstore/postgres"
)

// asNode is the environment variable that makes the test binary run as a node. It holds the settings as JSON.
const asNode = "PSYCH_BENCH_NODE"

// settings configures a node. Without a Name, the process runs standalone.
type settings struct {
	Name, Listen, Database, Server string
	TLS                            mutualtls.Files
	Lease                          time.Duration
}

func TestMain(m *testing.M) {
	if text := os.Getenv(asNode); text != "" {
		if err := runNode(text); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// request is a command for a node, sent as one line of JSON.
type request struct {
	Do string
	// From and To are the range of tenants, excluding To.
	From, To int
	// Turns is the number of one-call turns per Run. Callers is the number of concurrent Runs or listings, and
	// Times their total.
	Turns, Callers, Times int
}

// response is the result of a request.
type response struct {
	Error string `json:",omitempty"`
	// Took holds the measured durations, sorted.
	Took []time.Duration `json:",omitempty"`
	// Owned is the tenants whose connections the node owns.
	Owned  []string      `json:",omitempty"`
	Whole  time.Duration `json:",omitempty"`
	Failed int           `json:",omitempty"`
}

// worker executes requests in a node's process.
type worker struct {
	*psych.Runtime
	settings settings
}

func runNode(text string) error {
	var given settings
	if err := json.Unmarshal([]byte(text), &given); err != nil {
		return err
	}
	ctx := context.Background()
	records, err := journal.Open(ctx, given.Database)
	if err != nil {
		return err
	}
	tokenStore, err := tokens.Open(ctx, given.Database)
	if err != nil {
		return err
	}
	options := psych.Options{
		Store: records, Model: psych.UseModel(caller{}), MCP: &psych.MCP{TokenStore: tokenStore, MaxConnections: 100_000},
		Egress:    egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, AllowHTTP: true},
		Approvals: approval.Rules{Selectors: []string{}},
	}
	if given.Name != "" {
		leases, err := postgres.Open(ctx, given.Database)
		if err != nil {
			return err
		}
		options.Cluster = &psych.Cluster{Join: node.Join, Node: given.Name, Listen: given.Listen, TLS: given.TLS, Leases: leases, Lease: given.Lease}
	}
	made, err := psych.New(options)
	if err != nil {
		return err
	}
	w := worker{made, given}
	fmt.Println(`{}`)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var req request
		if err := json.Unmarshal(lines.Bytes(), &req); err != nil {
			return err
		}
		done, err := w.do(ctx, req)
		if err != nil {
			done.Error = err.Error()
		}
		written, _ := json.Marshal(done)
		fmt.Println(string(written))
	}
	return nil
}

func (w worker) do(ctx context.Context, req request) (response, error) {
	switch req.Do {
	case "list":
		return w.list(ctx, req)
	case "turns":
		return w.turns(ctx, req)
	case "owned":
		return w.owned(ctx)
	default:
		return response{}, fmt.Errorf("unknown command %q", req.Do)
	}
}

func scopeOf(tenant int) messages.Scope {
	return messages.Scope{Tenant: fmt.Sprintf("t%05d", tenant), Principal: "agent"}
}

func (w worker) version() (spec.Version, error) {
	return spec.Parse("bench.yaml", []byte("name: bench\nmodel: {model: none}\nmcp_servers: [{name: s, url: '"+w.settings.Server+"'}]\nlimits: {max_turns: 1000}\n"))
}

// each makes req.Times calls of the work function from req.Callers goroutines, cycling through the tenants,
// and reports the duration of each call.
func each(req request, work func(tenant int) error) response {
	var mu sync.Mutex
	var done response
	next, began := 0, time.Now()
	var working sync.WaitGroup
	for range req.Callers {
		working.Go(func() {
			for {
				mu.Lock()
				count := next
				next++
				mu.Unlock()
				if count >= req.Times {
					return
				}
				started := time.Now()
				err := work(req.From + count%(req.To-req.From))
				took := time.Since(started)
				mu.Lock()
				if err != nil {
					done.Failed++
					done.Error = err.Error()
				}
				done.Took = append(done.Took, took)
				mu.Unlock()
			}
		})
	}
	working.Wait()
	done.Whole = time.Since(began)
	slices.Sort(done.Took)
	return done
}

// list lists the tools of each tenant.
func (w worker) list(ctx context.Context, req request) (response, error) {
	version, err := w.version()
	if err != nil {
		return response{}, err
	}
	return each(req, func(tenant int) error {
		tools, err := w.Tools(ctx, scopeOf(tenant), version)
		if err == nil && (len(tools.Tools) == 0 || !tools.Tools[0].Callable) {
			err = fmt.Errorf("the tools of the tenant %d are %+v", tenant, tools)
		}
		return err
	}), nil
}

// turns executes Runs that make sequential calls, and reports the duration per turn.
func (w worker) turns(ctx context.Context, req request) (response, error) {
	version, err := w.version()
	if err != nil {
		return response{}, err
	}
	done := each(req, func(tenant int) error {
		run, err := w.Start(ctx, scopeOf(tenant), version, fmt.Sprint(req.Turns))
		if err != nil {
			return err
		}
		result, err := run.Wait(ctx)
		if err == nil && result.Text != "done" {
			err = fmt.Errorf("the run %s ended %s", run.ID(), result.State)
		}
		return err
	})
	for i := range done.Took {
		done.Took[i] /= time.Duration(req.Turns)
	}
	return done, nil
}

// owned reports the connections that the node owns.
func (w worker) owned(ctx context.Context) (response, error) {
	status, err := w.Cluster(ctx)
	var done response
	for _, node := range status.Nodes {
		for _, seat := range node.Owned {
			done.Owned = append(done.Owned, seat.About)
		}
	}
	return done, err
}

// caller is a model that calls the tool as many times as the input specifies.
type caller struct{}

// Generate implements [model.Port].
func (caller) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	turns, made := 0, 0
	for _, message := range request.Messages {
		switch message.Role {
		case model.RoleUser:
			_, _ = fmt.Sscan(message.Text, &turns)
		case model.RoleTool:
			made++
		}
	}
	if made >= turns {
		return model.Response{Text: "done"}, nil
	}
	return model.Response{ToolCalls: []model.ToolCall{{ID: fmt.Sprint("c", made), Name: "s__echo", Arguments: "{}"}}}, nil
}
