package policy_test

import (
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// exception describes cells of [TestGuarantees] to which a guarantee does not apply.
type exception struct {
	guarantee string
	// tools and ways select the cells by name. A nil list selects all.
	tools, ways []string
	// quote is the reason, in the words of a page of the manual.
	page, quote string
	// instead checks what the quote says.
	instead func(*trial)
}

// everyGuarantee is the guarantee of an exception for a tool that cannot be called in some way.
const everyGuarantee = "every guarantee"

func (e *exception) String() string {
	return fmt.Sprintf("%s is excepted, because %s says %q", e.guarantee, e.page, e.quote)
}

// findException returns the first exception for a cell, or nil.
func findException(guarantee string, tool payTool, way way) *exception {
	selects := func(names []string, name string) bool { return names == nil || slices.Contains(names, name) }
	for _, e := range exceptions {
		if e.guarantee == guarantee && selects(e.tools, tool.name) && selects(e.ways, way.name) {
			return e
		}
	}
	return nil
}

// exceptions is set by init, because its scenarios call [findException].
var exceptions []*exception

func init() {
	ofClients := []string{"function", "front-end-tool"}
	ofGo := []string{"Go-tool", "uninterruptible-Go-tool"}
	exceptions = []*exception{{
		guarantee: everyGuarantee, tools: ofClients, ways: []string{"sub-agent", "gateway", "gateway-agent"},
		page: "guides/functions.md", quote: "Functions serve only the Runs that your backend starts",
		instead: isNeverCalled,
	}, {
		guarantee: everyGuarantee, tools: ofClients, ways: []string{"program"},
		page: "guides/functions.md", quote: "Programs cannot call them",
		instead: isNeverCalled,
	}, {
		guarantee: everyGuarantee, tools: slices.Concat(ofClients, ofGo), ways: []string{"call_tool"},
		page: "reference/tools.md", quote: "`call_tool` reaches only the tools of servers and peers",
		instead: isNeverCalled,
	}, {
		guarantee: "series", ways: []string{"sub-agent", "gateway", "gateway-agent"},
		page: "reference/rules.md", quote: "Sub-agents, other branches or conversations, retries, schedules, files and memory, or clients of the gateway",
		instead: isOfferedNoSeries,
	}, {
		guarantee: "groups", ways: []string{"gateway"},
		page: "reference/rules.md", quote: "A gateway client's tool call | Is refused immediately",
		instead: isRefusedWithoutGroup,
	}, {
		guarantee: "bind", tools: []string{"peer"},
		page: "guides/bind.md", quote: "Lacks the argument, as a peer does",
		instead: isWithheldByBind,
	}, {
		guarantee: "order", tools: []string{"peer", "front-end-tool"},
		page: "reference/specs.md", quote: "peers, built-in tools, a front end's tools and programs never wait",
		instead: overlaps,
	}, {
		guarantee: "order", ways: []string{"program"},
		page: "reference/specs.md", quote: "programs never wait",
		instead: overlaps,
	}, {
		guarantee: "order", ways: []string{"gateway"},
		page: "guides/gateway.md", quote: "Concurrent calls are not ordered",
		instead: overlaps,
	}, {
		guarantee: "hold", tools: []string{"front-end-tool"},
		page: "reference/rules.md", quote: "It never holds another call of the same response, a [front end's tool]",
		instead: repeatsALostWrite,
	}, {
		guarantee: "hold", tools: []string{"unannotated-server"}, ways: []string{"gateway"},
		page: "reference/rules.md", quote: "An equal one, except a gateway client's",
		instead: repeatsALostWrite,
	}, {
		guarantee: "Stop", tools: []string{"Go-tool"},
		page: "guides/go-tools.md", quote: "A call's context is cancelled when its Run is",
		instead: isCancelledByStop,
	}, {
		guarantee: "Stop", tools: []string{"server", "unannotated-server", "peer"}, ways: []string{"gateway"},
		page: "guides/gateway.md", quote: "gets no time to finish",
		instead: isCancelledByStop,
	}, {
		guarantee: "Stop", tools: []string{"unannotated-server", "function"},
		page: "guides/durable.md", quote: "none after a successful call of a function or of a tool without annotations",
		instead: repeatsAStoppedWrite,
	}, {
		guarantee: "Stop", tools: []string{"front-end-tool"},
		page: "reference/rules.md", quote: "It never holds another call of the same response, a [front end's tool]",
		instead: isAbandonedByStop,
	}}
}

func isNeverCalled(x *trial) {
	x.start(harness.NoApprovals)
	x.request(pay{1}).want()
}

func isOfferedNoSeries(x *trial) {
	x.start(approval.Rules{Series: approval.Series{Tools: []string{x.tool.public}}})
	x.decisions = map[int]decision{1: approveWithSeries}
	x.request(pay{1}, pay{2}).want("held 1 by @selectors", "paid 1", "held 2 by @selectors")
}

func isRefusedWithoutGroup(x *trial) {
	x.start(x.groupRules())
	x.decisions = map[int]decision{1: approve}
	x.request(pay{1}).want()
}

func isWithheldByBind(x *trial) {
	x.start(x.bindAccount())
	x.request(pay{1}).want()
}

func overlaps(x *trial) {
	x.start(harness.NoApprovals)
	x.request(pay{1, 1}).want("paid 1", "paid 1 concurrently")
}

func repeatsALostWrite(x *trial) {
	x.start(harness.NoApprovals)
	x.loseNext.Store(true)
	x.request(pay{7}, pay{7}).want("paid 7", "paid 7")
}

// The cancelled write is a lost one, so its repeat is held wherever that of a lost write is.
func isCancelledByStop(x *trial) {
	x.stopDuringPayment(journal.OutcomeUnknown, "paid 7", "cancelled 7")
	repeat := "held 7 by after-unknown"
	if findException("hold", x.tool, x.way) != nil {
		repeat = "paid 7"
	}
	x.request(pay{8}, pay{7}).want("paid 8", repeat)
}

func repeatsAStoppedWrite(x *trial) {
	x.stopDuringPayment(journal.OutcomeOK, "paid 7")
	x.request(pay{7}).want("paid 7")
}

func isAbandonedByStop(x *trial) {
	x.stopDuringPayment(journal.OutcomeUnknown, "paid 7")
	x.request(pay{7}).want("paid 7")
}
