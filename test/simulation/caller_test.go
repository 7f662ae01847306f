package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// The deadlines of requests. Even without a fault, the short one may be too short.
const (
	shortDeadline = 300 * time.Millisecond
	longDeadline  = 30 * time.Second
)

// caller makes the requests of one Run to one server.
type caller struct {
	*process
	user   *user
	server *server
	run    *run
	// usedTargets holds every target that the caller has used, for the release of its sessions.
	usedTargets []*messages.Target
}

// request is one message to the pool, and what has really happened to it.
type request struct {
	id     string
	target *messages.Target
	// tool is "" in a request for the list.
	tool string
	// sentAt is when this message was sent, and timeout the time that its caller allows for all attempts.
	sentAt   time.Time
	timeout  time.Duration
	deadline time.Time
	response chan any
	// withdrawnAt is when the caller withdrew the call, or zero.
	withdrawnAt time.Time

	responses  int
	executions int
	// isComplete means that the tool has produced its result.
	isComplete bool
	// seemsUnexecuted means that the response has reported a write as not executed.
	seemsUnexecuted bool
	// A call of toolEnable has changed the list to enabledVersion, and came from listener.
	enabledVersion int
	listener       listener
	// retiredVersion is the version that the list must have after a call of toolRetired, or 0.
	retiredVersion int
}

func (r *request) isRepeatable() bool { return r.tool == toolRead || r.tool == toolSet }

// newCaller starts a Run. With "session: conversation", that may be a follow-up, perhaps in another process.
func (w *world) newCaller(p *process, u *user, s *server) *caller {
	w.mu.Lock()
	defer w.mu.Unlock()
	started := &run{id: w.unique("run")}
	if idle := s.conversations[u]; len(idle) > 0 && w.oneIn(2) {
		started = idle[len(idle)-1]
		s.conversations[u] = idle[:len(idle)-1]
	}
	started.isRunning = true
	w.runs[started.id] = started
	return &caller{process: p, user: u, server: s, run: started}
}

// finish ends the Run. No message reports that for a conversation's session, which outlives its Runs.
func (c *caller) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.run.isRunning = false
	c.run.changedAt = time.Now()
	switch c.server.sessionMode {
	case spec.SessionConversation:
		c.server.conversations[c.user] = append(c.server.conversations[c.user], c.run)
	case spec.SessionRun:
		for _, target := range c.usedTargets {
			c.root.Send(c.pool, &messages.ReleaseSession{Target: target})
		}
	}
}

func (c *caller) sessionName() string {
	if c.server.sessionMode == spec.SessionConversation {
		return toolcall.ConversationSession{Conversation: c.run.id, Opener: c.run.id}.Name()
	}
	return c.run.id
}

// work makes a few random requests, and finishes. The checks of each response decide whether it may fail.
func (c *caller) work() {
	defer c.finish()
	for range 1 + c.rng.IntN(3) {
		timeout := pick(c.world, shortDeadline, 10*time.Second, longDeadline, longDeadline)
		switch {
		case c.oneIn(3):
			c.list(listing{}, timeout)
		case c.oneIn(6):
			isOperator := c.oneIn(2)
			c.list(listing{isFresh: isOperator, mustReach: !isOperator}, timeout)
		case c.has[enablingCalls] && c.oneIn(3):
			c.enableAndList(timeout)
		case c.has[retiredTools] && c.oneIn(4):
			c.callRetiredAndList(timeout)
		default:
			c.call(pick(c.world, c.tools()...), timeout)
		}
		time.Sleep(c.upTo(time.Second))
	}
}

func (c *caller) tools() []string {
	tools := []string{toolRead, toolWrite, toolWrite, toolSet}
	if c.has[stepUps] && c.server.grantType != byAPIKey {
		tools = append(tools, toolAdmin)
	}
	if c.hasAny(continuedWrites, rejectedRounds) && c.server.revision == revisionSessionless {
		tools = append(tools, toolTransfer, toolTransfer)
	}
	return tools
}

// call returns the last request that it has sent for the call, or nil if it has sent none.
func (c *caller) call(tool string, timeout time.Duration) (*request, error) {
	return c.ask(tool, timeout, func(r *request) error {
		arguments, _ := json.Marshal(callArguments{ID: r.id, User: c.user.String(), Session: r.target.GetSession()})
		c.send(r, &messages.CallTool{
			CallId:         r.id,
			RunId:          c.run.id,
			Target:         r.target,
			Tool:           tool,
			Arguments:      arguments,
			DeadlineUnixMs: r.deadline.UnixMilli(),
			ReadOnly:       tool == toolRead,
			Repeatable:     r.isRepeatable(),
		})
		if c.sometimes(cancellations, 5) {
			time.Sleep(c.upTo(300 * time.Millisecond))
			c.root.RequestWithCustomSender(c.pool, &messages.CancelCall{CallId: r.id, Target: r.target}, c.inbox)
		} else if tool != toolRead && c.sometimes(withdrawals, 3) {
			c.withdraw(r)
		}
		done, ok := c.await(r).(*messages.CallDone)
		if !ok {
			return errNoResponse
		}
		err := done.GetFailure().Err()
		if done.GetStaleKey() {
			err = messages.ErrStaleKey
		}
		c.locked(func() { c.checkOutcome(r, done, err) })
		return err
	})
}

// withdraw cancels a call after a moment, unless it has been written to its server by then.
func (c *caller) withdraw(r *request) {
	time.Sleep(c.upTo(pick(c.world, time.Millisecond, 30*time.Millisecond, 300*time.Millisecond)))
	c.log("%s: %s is withdrawn", c.process, r.id)
	c.count("withdrawals")
	c.locked(func() { r.withdrawnAt = time.Now() })
	c.root.RequestWithCustomSender(c.pool, &messages.CancelCall{CallId: r.id, Target: r.target, OnlyUnsent: true}, c.inbox)
}

// listing describes a request for the tool list.
type listing struct {
	// isFresh is an operator's request for the current list. mustReach is that of a scheduled Run, which only needs the
	// server to be up, and so may get a cached list.
	isFresh, mustReach bool
	// isSettled means that the server's last change was so long ago that the list must show it.
	isSettled bool
	// follows is the call of toolEnable that has just returned, or nil.
	follows *request
	// followsRetired is such a call of toolRetired.
	followsRetired *request
}

func (c *caller) list(wanted listing, timeout time.Duration) error {
	_, err := c.ask("", timeout, func(r *request) error {
		var current int
		c.locked(func() { current = c.server.version })
		message := &messages.GetCatalogue{
			RequestId:      r.id,
			Target:         r.target,
			Fresh:          wanted.isFresh || wanted.mustReach,
			DeadlineUnixMs: r.deadline.UnixMilli(),
		}
		if !wanted.isFresh {
			message.RunId = c.run.id
		}
		c.send(r, message)
		response, ok := c.await(r).(*messages.Catalogue)
		if !ok {
			return errNoResponse
		}
		if err := response.GetFailure().Err(); err != nil {
			return err
		}
		c.locked(func() { c.checkList(r, wanted, current, response.GetSnapshot()) })
		return nil
	})
	return err
}

type tenantInProcess struct {
	tenant  string
	process *process
}

// enableAndList calls the tool that changes the list, and then requests the list immediately, as the Run's next turn would.
func (c *caller) enableAndList(timeout time.Duration) {
	c.locked(func() { c.server.unannounced[tenantInProcess{c.user.Tenant, c.process}]++ })
	if enabling, err := c.call(toolEnable, timeout); err == nil {
		c.list(listing{follows: enabling}, timeout)
	}
}

// errNoResponse is the error of a request that has got no response. Unless its process was closing, that is a violation.
var errNoResponse = errors.New("no response")

// ask derives the pool key and makes an attempt. Like a Run, it makes another if the key is stale. It returns the last request.
func (c *caller) ask(tool string, timeout time.Duration, attempt func(r *request) error) (r *request, err error) {
	ctx := context.Background()
	deadline := time.Now().Add(timeout)
	for range messages.MaxRekeys + 1 {
		r = &request{
			id:       c.unique("request"),
			tool:     tool,
			sentAt:   time.Now(),
			timeout:  timeout,
			deadline: deadline,
			response: make(chan any, 1),
		}
		r.target, err = c.targets.Target(ctx, c.user.Scope, c.server.definition(), c.sessionName())
		if c.isClosed.Load() {
			return r, errNoResponse
		}
		if err == nil {
			err = attempt(r)
		}
		c.log("%s: %s returns %v", c.process, r.id, err)
		if !errors.Is(err, messages.ErrStaleKey) {
			break
		}
		c.targets.Reload(ctx, c.user.Scope, c.server.definition())
	}
	if err != nil && err != errNoResponse {
		c.locked(func() { c.checkFailure(r, err) })
	}
	return r, err
}

func (c *caller) send(r *request, message any) {
	c.log("%s: %s sends %s to %s: %T %s %s", c.process, c.user, r.id, c.server, message, r.tool, r.target.GetSession())
	c.count("requests to the pool")
	c.usedTargets = append(c.usedTargets, r.target)
	r.sentAt = time.Now()
	c.locked(func() { c.requests[r.id] = r })
	c.root.RequestWithCustomSender(c.pool, message, c.inbox)
}

// await returns a request's response, or nil.
func (c *caller) await(r *request) any {
	// A request may wait 10 s for a full pool, and as long for each restart of an actor that keeps panicking.
	grace := 11 * time.Second
	if c.hasAny(poolPanics, connectionPanics, catalogPanics, tokenRefreshPanics) {
		grace = 5 * time.Minute
	}
	select {
	case response := <-r.response:
		return response
	case <-time.After(max(time.Until(r.deadline), 0) + grace):
		if !c.isClosed.Load() {
			c.violate(responseMissing, "%s", r.id)
		}
		return nil
	}
}

// receiveResponse is the Receive function of each process's inbox.
func (w *world) receiveResponse(ctx actor.Context) {
	var id string
	switch response := ctx.Message().(type) {
	case *messages.Catalogue:
		id = response.GetRequestId()
	case *messages.CallDone:
		id = response.GetCallId()
	default:
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.requests[id]
	r.responses++
	if r.responses > 1 {
		w.violate(secondResponse, "%s", id)
		return
	}
	r.response <- ctx.Message()
}
