package clients_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// walkOrder says how the calls of one response wait for each other in a walk.
type walkOrder string

const (
	// walkOverlapping sets call_order: none, so nothing waits.
	walkOverlapping walkOrder = "overlapping"
	// walkAnnotated annotates the shop's writes, and walkStrict sets call_order: strict instead.
	walkAnnotated walkOrder = "annotated"
	walkStrict    walkOrder = "strict"
)

var walkOrders = []walkOrder{walkOverlapping, walkAnnotated, walkStrict}

func (o walkOrder) annotations() string {
	if o == walkAnnotated {
		return `{"destructiveHint":false}`
	}
	return ""
}

func (o walkOrder) callOrder() spec.CallOrder {
	switch o {
	case walkOverlapping:
		return spec.CallOrderNone
	case walkStrict:
		return spec.CallOrderStrict
	default:
		return ""
	}
}

// sequence makes two refunds, reads the shop's books, and makes a third.
func (task walkTask) sequence() []model.ToolCall {
	return slices.Concat(task.refunds(task.id+"a", task.id+"b"), walkCallOf("shop__books", "%s", "{}"), task.refunds(task.id+"c"))
}

// orderedCall is one of the shop's calls in a Run's latest response.
type orderedCall struct {
	journal.RequestedCall

	held, started, approved bool
	outcome                 journal.Outcome
}

func (c *orderedCall) isWrite() bool { return c.Name == "shop__refund" || c.Name == "shop__mail" }

func (c *orderedCall) conflictsWith(other *orderedCall) bool {
	return c != other && (c.isWrite() || other.isWrite())
}

// checkOrder checks a record against the order of its response's calls. The caller holds the lock.
func (l *walkLog) checkOrder(run *walkRun, entry journal.Entry) {
	if l.order == walkOverlapping {
		return
	}
	find := func(id string) int {
		return slices.IndexFunc(run.response, func(call *orderedCall) bool { return call.CallID == id })
	}
	switch entry := entry.(type) {
	case journal.ModelCallFinished:
		run.response = nil
		for _, call := range entry.ToolCalls {
			if strings.HasPrefix(call.Name, "shop__") {
				run.response = append(run.response, &orderedCall{RequestedCall: call})
			}
		}
	case journal.Suspended:
		if i := find(entry.CallID); i >= 0 {
			run.response[i].held = true
		}
	case journal.Resumed:
		if i := find(entry.CallID); i >= 0 {
			run.response[i].approved = entry.Approved
		}
	case journal.ToolCallStarted:
		if i := find(entry.CallID); i >= 0 {
			l.checkTurn(run.response, i)
			run.response[i].started = true
		}
	case journal.ToolCallFinished:
		if i := find(entry.CallID); i >= 0 {
			run.response[i].outcome = entry.Outcome
			l.checkBooks(run.response[:i], entry)
		}
	}
}

// checkTurn checks that the call at index i, which is starting, neither overlaps with a write nor overtakes one, or any call
// if it is a write itself. Unless the order is strict, an approved call may overtake held calls and queued reads.
func (l *walkLog) checkTurn(response []*orderedCall, i int) {
	call := response[i]
	mayOvertake := call.approved && l.order != walkStrict
	for k, other := range response {
		mayBeOvertaken := other.held || !other.isWrite()
		switch {
		case !call.conflictsWith(other) || other.outcome != "":
		case other.started:
			l.fail("%s started while %s was in flight", call.CallID, other.CallID)
		case k < i && (!mayOvertake || !mayBeOvertaken):
			l.fail("%s has overtaken %s", call.CallID, other.CallID)
		}
	}
}

// checkBooks checks that a result of shop__books has each refund that precedes it in its response, and has succeeded.
func (l *walkLog) checkBooks(earlier []*orderedCall, result journal.ToolCallFinished) {
	if result.Name != "shop__books" || result.Outcome != journal.OutcomeOK {
		return
	}
	for _, call := range earlier {
		order := gjson.Get(call.Arguments, "order").Str
		if call.outcome == journal.OutcomeOK && !slices.Contains(strings.Fields(result.Result), bookEntry(order)) {
			l.fail("the books %q lack the refund of %s, which precedes them", result.Result, order)
		}
	}
}

// bookEntry returns how the books list a refund. The model must not take that for a mention of its own write.
func bookEntry(order string) string { return "#" + order }

// book enters a refund in the shop's books. That takes a moment, so a read that overlaps with the refund misses it.
func (w *walkWorld) book(_ context.Context, call mcptest.Call) mcptest.Result {
	time.Sleep(5 * time.Millisecond)
	defer w.lock()()
	w.books = append(w.books, bookEntry(gjson.GetBytes(call.Arguments, "order").Str))
	return mcptest.Text("ok")
}

func (w *walkWorld) readBooks(mcptest.Call) mcptest.Result {
	defer w.lock()()
	return mcptest.Text("books: " + strings.Join(w.books, " "))
}

// The checks of the order prove nothing unless calls really wait, and one really overtakes.
func TestWalk_OrdersCalls(t *testing.T) {
	t.Parallel()
	for order, want := range map[walkOrder]string{walkAnnotated: "#m0a #m3c #m3a #m3b", walkStrict: "#m0a #m3a #m3b #m3c"} {
		harness.Virtual(t, func(t testing.TB) {
			w := newOrderedWalkWorld(t, harness.NewStore(t), walkQuiet, order, spec.Limits{})
			broken := w.walk(parseWalk(t, "send single; raise; raise; send sequence; approve 2; approve; approve"))
			equal(t, "the broken guarantees", strings.Join(broken, "\n"), "")
			equal(t, "the books", strings.Join(w.books, " "), want)
		})
	}
}
