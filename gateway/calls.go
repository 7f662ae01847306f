package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/gateway/internal/mcpserver"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/tenant/accesswatch"
)

const (
	maxToolName = 128
	// progressQueue is the maximum number of progress notifications queued for a slow client. Further ones are
	// dropped.
	progressQueue = 1024
)

// errCancelled means that the client has cancelled its request and expects no response.
var errCancelled = errors.New("the client cancelled the request")

type toolCall struct {
	*clientRequest

	message *mcpserver.Message
	client  mcpserver.Client
	// options are passed to the runtime when the call's Run is started or resumed.
	options []psych.StartOption
}

func (v *clientRequest) call(ctx context.Context, m *mcpserver.Message) ([]byte, error) {
	if m.Name == "" || len(m.Name) > maxToolName {
		return nil, unknownTool(m.Name, nil)
	}
	m.Name = v.publicName(ctx, m.Name, m.Arguments)
	c := &toolCall{clientRequest: v, message: m, client: v.session.Client}
	if !v.stateless {
		ctx = accesswatch.Detach(ctx) // before 2026-07-28, a disconnection is not a cancellation
	}
	if v.session.Nonce != "" {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer v.sessions.Subscribe(ctx, v.engine.Logger, v.address(m.ID, true), func([]byte) { cancel() })()
	}
	execute := c.execute
	if v.asAgent {
		execute = c.executeAgent
	}
	result, err := execute(ctx)
	if err != nil && ctx.Err() != nil {
		return nil, errCancelled
	}
	if _, forModel := errors.AsType[failure.Failure](err); forModel {
		return errorResult(modeltext.Of(v.hideInternal(ctx, err))), nil
	}
	return result, err
}

// startRun starts the Run that makes the client's call. The Run's first record also identifies the client's request and
// its delegate, for which package psych exports no option.
func (c *toolCall) startRun(ctx context.Context) (*psych.Run, error) {
	identify := admission.Option[psych.StartOption](func(r *admission.Request) {
		r.MCPRequest = c.identify(c.message)
		r.Delegate = admission.DelegateOf(c.caller)
	})
	return c.Runtime.Start(ctx, c.caller.Scope, c.version, c.message.Name, append(slices.Clip(c.options), identify)...)
}

// execute starts or resumes the Run, and follows it until there is a result for the client.
func (c *toolCall) execute(ctx context.Context) (_ []byte, err error) {
	c.options = []psych.StartOption{c.byClient(), psych.TracedBy(c.traceContext())}
	if c.message.ProgressToken != nil {
		defer c.relayProgress()()
	}
	var run *psych.Run
	if !c.isContinuation() {
		run, err = c.startRun(ctx)
	} else {
		run, err = c.continueRun(ctx)
	}
	for round := 0; err == nil; round++ {
		result, failed := run.Wait(ctx)
		if failed != nil && ctx.Err() != nil {
			return nil, failed
		}
		if result.State != psych.StateSuspended {
			return c.outcome(run, failed)
		}
		pending := newPrompt(run.ID(), result.Seq, result.Waits)
		switch {
		case round == maxRounds:
			err = failure.New(failure.KindMcpInputRequiredError, fmt.Sprintf("the call requested input more than %d times", maxRounds), nil)
		case !pending.supportedBy(c.client):
			err = c.decline(ctx, pending)
		case round == 0 && c.message.RequestState == nil && result.Waits[0].Input != nil && pending.answeredBy(c.message.InputResponses):
			// A client's first request may already contain the answers to a server's input requests. Approvals
			// cannot be given in advance like this.
			err = c.decide(ctx, pending, c.message.InputResponses)
		case c.stateless:
			return pending.inputRequired(), nil
		default:
			err = c.elicit(ctx, pending)
		}
		if err != nil {
			c.abort(ctx, pending.runID)
			break
		}
		run, err = c.Runtime.Resume(ctx, run.ID(), c.options...)
	}
	return nil, err
}

func (c *toolCall) byClient() psych.StartOption {
	call := psych.Client{
		Tool:      c.message.Name,
		Arguments: string(c.message.Arguments),
		Verbatim:  true,
		Session:   c.upstreamSession(),
		Approves:  c.client.Forms && c.service().May(waitkind.Approve, c.caller.Scope),
		Elicits:   c.client.Forms || c.client.URLs,
		Apps:      c.client.Apps,
	}
	if c.stateless {
		call.Check = paramHeadersOf(c.request)
	}
	return psych.ByClient(cmp.Or(c.client.Name, "an MCP client"), call)
}

func (c *toolCall) traceContext() (parent, state string) {
	if c.message.TraceParent != "" {
		return c.message.TraceParent, c.message.TraceState
	}
	return c.request.Header.Get("Traceparent"), strings.Join(c.request.Header["Tracestate"], ",")
}

// paramHeaders holds the headers that mirror a call's arguments (SEP-2243). They must match the
// arguments, because a proxy in front of the gateway may rely on them.
type paramHeaders struct{ header http.Header }

func paramHeadersOf(r *http.Request) *paramHeaders {
	mirrored := http.Header{}
	for name, values := range r.Header {
		if strings.HasPrefix(name, "Mcp-Param-") {
			mirrored[name] = values
		}
	}
	return &paramHeaders{mirrored}
}

func (p *paramHeaders) CheckArguments(schema, arguments []byte) error {
	return mcpwire.CheckParamHeaders(p.header, schema, arguments)
}

// relayProgress sends the call's progress to the client. stop returns once the queue is written.
func (c *toolCall) relayProgress() (stop func()) {
	queue := make(chan *psych.Progress, progressQueue)
	done := make(chan struct{})
	c.options = append(c.options, psych.OnProgress(func(report psych.Progress) {
		select {
		case queue <- &report:
		default:
		}
	}))
	go func() {
		defer close(done)
		last := math.Inf(-1)
		for report := <-queue; report != nil; report = <-queue {
			if report.Progress < last { // a program's calls and a task's status messages restart at 0
				continue
			}
			last = report.Progress
			c.sendProgress(*report)
		}
	}()
	return func() { queue <- nil; <-done }
}

func (c *toolCall) sendProgress(report psych.Progress) {
	params, _ := json.Marshal(mcp.ProgressNotificationParams{ // the numbers are finite
		ProgressToken: json.RawMessage(c.message.ProgressToken),
		Progress:      report.Progress,
		Total:         report.Total,
		Message:       report.Message,
	})
	c.response.Send(nil, "notifications/progress", params)
}
