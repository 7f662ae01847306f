package models_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// feature is a part of a Spec, or of its model's behaviour, that an agent may have.
type feature struct {
	name string
	// add changes the Spec. It is nil if only the model's behaviour changes.
	add func(d draft)
	// calls returns the calls with which the model uses the feature. It is nil if there are none.
	calls func(t *turn) []intent
	// evidence is a key of simulation.counts that shows that the feature was used.
	evidence string
}

// draft is a Spec whose features are being added.
type draft struct {
	*spec.Spec
	s      *simulation
	random *rand.Rand
	depth  int
}

const (
	smallModel = "small"
	maxTurns   = 3
	// withSchema is the feature whose agents must respond with JSON.
	withSchema = "output schema"
)

// features returns every feature. To simulate another, add a row.
func features() []feature {
	return []feature{
		{"sub-agents", addSubAgent, (*turn).delegate, "children"},
		{"programs", func(d draft) {
			d.CodeExecution = &spec.CodeExecution{Approvals: pick[spec.Approvals](d.random, "refuse", "suspend")}
		}, (*turn).program, "calls ok in programs"},
		{"ask_user", func(d draft) { d.AskUser = true }, (*turn).askUser, "ok " + toolAskUser},
		{"client tools", func(d draft) { d.ClientTools = d.depth == 0 }, (*turn).useClient, "ok " + toolClient},
		{"host tools", func(d draft) { d.Tools = []string{"host__" + toolWrite, "host__" + toolDelete, "host__" + toolSecret} }, (*turn).useHost, "calls ok on host"},
		{"peers", func(d draft) { d.Peers = []spec.Peer{{Name: "peer", URL: d.s.peer.URL(), Credential: "key"}} }, (*turn).askPeer, "ok " + toolPeer},
		{"deferred tools", func(d draft) { d.MCPServers[d.random.IntN(len(d.MCPServers))].Preload = new(false) }, (*turn).discover, "ok " + narrow.ListTools},
		{"large outputs", nil, (*turn).readLarge, "ok " + toolLarge},
		{withSchema, func(d draft) {
			d.OutputSchema = `{"type":"object","properties":{"done":{"type":"string"}},"required":["done"]}`
		}, nil, "records " + string(journal.TypeOutputRejected)},
		{"compaction", func(d draft) { d.Model.Model = smallModel }, nil, "records " + string(journal.TypeContextCompacted)},
		{"rules and labels", nil, (*turn).testRules, "denied by " + ruleNoLeaks},
		{"limits", func(d draft) { d.Limits.MaxTurns = maxTurns }, nil, "runs failed with TurnLimit"},
	}
}

// newSpec returns a Spec that has each feature with a probability of one half. Its instructions list them for the model.
func (s *simulation) newSpec(random *rand.Rand, depth int) *spec.Spec {
	d := draft{&spec.Spec{Name: "agent", Model: spec.Model{Model: "m"}, MCPServers: slices.Clone(s.servers)}, s, random, depth}
	if depth == 0 {
		d.Limits.Deadline, d.Limits.MaxTokens = 5*time.Minute, treeTokens
	}
	for _, f := range features() {
		if random.IntN(2) == 0 {
			continue
		}
		if d.Instructions += "[" + f.name + "]"; f.add != nil {
			f.add(d)
		}
	}
	return d.Spec
}

func addSubAgent(d draft) {
	if d.depth < 2 {
		d.Agents = []spec.Agent{{Name: toolAgent, Description: "Helps.", Spec: d.s.newSpec(d.random, d.depth+1)}}
	}
}

const (
	ruleNoLeaks = "no-leaks"
	maxAmount   = 100
)

// rules hold each call of toolDelete, and deny large amounts, and toolSend after toolSecret.
func rules() approval.Rules {
	everywhere := func(tool string) []string { return []string{"crm__" + tool, "old__" + tool, "sdk__" + tool} }
	return approval.Rules{
		Selectors: []string{"@destructive"},
		Labels:    map[string][]string{"private": append(everywhere(toolSecret), "host__"+toolSecret)},
		Custom: []approval.Rule{
			{Name: ruleNoLeaks, Tools: everywhere(toolSend), When: "'private' in labels", Then: journal.VerdictDeny},
			{Name: "small-amounts", When: fmt.Sprint("has(args.amount) && args.amount > ", maxAmount), Then: journal.VerdictDeny},
		},
	}
}

// hostTools returns tools that behave like those of the servers. A call's Scope takes the place of its token.
func (s *simulation) hostTools() []psych.HostTool {
	tool := func(name string) psych.HostTool {
		return psych.NewTool("host__"+name, "", func(ctx context.Context, scope messages.Scope, args arguments) (string, error) {
			s.mu.Lock()
			s.history.requests = append(s.history.requests, request{args, nameOf(scope), time.Now(), false})
			s.mu.Unlock()
			return s.execute(ctx, name, args), nil
		})
	}
	return []psych.HostTool{tool(toolWrite), tool(toolDelete).Destructive(), tool(toolSecret)}
}

// withClientTool returns an option that offers toolClient, as the chat protocols do. The Go API has no such option, so it
// takes the type of its result from another one.
func withClientTool[O ~func(*T), T any](_ O) O {
	return func(options *T) {
		tools := []journal.ClientTool{{Name: toolClient, InputSchema: []byte(`{"type":"object"}`)}}
		reflect.ValueOf(options).Elem().FieldByName("ClientTools").Set(reflect.ValueOf(tools))
	}
}

// interpreter replaces the sandbox, whose processes cannot run on virtual time. A program is a JSON list of steps.
type interpreter struct{ s *simulation }

// step holds calls that a program makes concurrently.
type step []programCall

type programCall struct {
	Name      string
	Arguments arguments
}

func (interpreter) Usable(context.Context) error { return nil }

// Run prints the start of each result. It also checks that each result is that of its own call, which matters when a
// program is replayed.
func (i interpreter) Run(ctx context.Context, program sandbox.Program, send func(sandbox.Call)) (result sandbox.Result, err error) {
	var steps []step
	if err := json.Unmarshal([]byte(program.Code), &steps); err != nil {
		return result, err
	}
	n := 0
	for _, calls := range steps {
		answers := make([]chan sandbox.Answer, len(calls))
		for k, c := range calls {
			n, answers[k] = n+1, make(chan sandbox.Answer, 1)
			c.Arguments.Tainted = c.Arguments.Tainted || strings.Contains(result.Stdout, secretMark)
			send(sandbox.Call{N: n, Name: c.Name, Arguments: []byte(jsonOf(c.Arguments)), Answer: func(answer sandbox.Answer) {
				select {
				case answers[k] <- answer:
				default:
				}
			}})
		}
		for k, c := range calls {
			select {
			case answer := <-answers[k]:
				if _, tool, _ := strings.Cut(c.Name, "__"); answer.Kind == "" && answer.Text != resultOf(tool, c.Arguments.ID) {
					i.s.t.Errorf("%s: call %s of a program received %.100q", oneOutcome, c.Arguments.ID, answer.Text)
				}
				result.Stdout += fmt.Sprintf("%.100s\n", answer.Text)
			case <-ctx.Done():
				return result, ctx.Err()
			}
		}
	}
	return result, nil
}
