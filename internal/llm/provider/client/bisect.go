package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// maxProbes limits the short requests that one model call may send to find the tools that an endpoint rejects. Finding
// one tool among n takes about 2*log2(n) requests.
const maxProbes = 64

var (
	// definitionWording matches an error message that mentions tool definitions. otherWording matches one that mentions
	// another part of the request. If a message matches otherWording but not definitionWording, the client does not
	// search for a rejected tool.
	definitionWording = lazyregexp.New(`schema|grammar|pattern|properties|\$ref|\btools\b|function.?decl`)
	otherWording      = lazyregexp.New(`message|\brole|content|prompt|template|token|temperature|top_p|policy|\bkey\b|` +
		`model\b.{0,80}(found|exist|valid|available)|(no such|unknown|invalid) model`)

	// plainTool is a definition that any endpoint with tool calling accepts.
	plainTool = model.Tool{
		Name:        "echo",
		Description: "Returns the text.",
		InputSchema: json.RawMessage(`{"type":"object","properties":{"text":{"type":"string"}}}`),
	}
)

// toolBisection finds the tools whose definitions an endpoint rejects, when its error does not name them. It sends a
// request with half of the tools, then with half of a rejected half, and so on. These requests have a short fixed text
// instead of the conversation, so they cost little.
type toolBisection struct {
	*session
	plan plan
	// err is the first error other than a rejection, such as an outage. Once it is set, no more requests are sent.
	err error
}

func (s *session) newBisection(rejected *encoded) *toolBisection {
	b := &toolBisection{session: s, plan: rejected.plan}
	b.plan.quirks |= NoThinking | NoEffort | noCache
	return b
}

// findSuspects searches for the tools that may have caused a rejection, and adds them to s.suspects. It fails if an
// outage or ctx interrupts the search.
func (s *session) findSuspects(ctx context.Context, rejected *encoded, rejection *provider.Rejection) error {
	blamesSomethingElse := rejection.Matches(otherWording) && !rejection.Matches(definitionWording)
	if len(rejected.request.Tools) == 0 || !rejection.IsBadRequest() || blamesSomethingElse {
		return nil
	}
	// When a request keeps failing, its Run sends further test requests and simpler requests with the same tools. If a
	// search of these tools has already found nothing, do not repeat it for each of those requests.
	searched := key{}.with("searched", s.request.Tenant, s.request.Model, fmt.Sprint(hashTools(rejected.request.Tools)))
	if s.isRecovery && s.fixes.get(searched).reason != "" {
		return nil
	}
	b := s.newBisection(rejected)
	// A model without tool calling rejects every tool, and the search would omit them all. The request must fail instead,
	// so search only if the endpoint accepts a trivial tool.
	if b.probe(ctx, []model.Tool{plainTool}) == nil {
		b.search(ctx, rejected.request.Tools)
	}
	if err := b.interruption(ctx); err != nil {
		return err
	}
	if len(s.suspects) == 0 {
		s.fixes.put(searched, learnedFixes{reason: "no tool is the cause"})
	}
	return nil
}

// omitSuspects is called after the full request has been rejected a second time. It checks that the endpoint still
// works, and then tests each of s.suspects once more. It adds those that are rejected again to s.rejectedTools,
// and reports whether there were any. It fails if an outage or ctx interrupts the tests.
func (s *session) omitSuspects(ctx context.Context, rejected *encoded) (omitted bool, err error) {
	suspects := s.suspects
	s.suspects = nil
	b := s.newBisection(rejected)
	if b.probe(ctx, []model.Tool{plainTool}) != nil {
		return false, nil //nolint:nilerr // an endpoint that rejects every tool proves nothing about the suspects
	}
	for _, tool := range suspects {
		if rejection := b.probe(ctx, []model.Tool{tool}); rejection != nil {
			omitted = true
			if s.rejectedTools == nil {
				s.rejectedTools = map[key]string{}
			}
			s.rejectedTools[s.toolKey(tool)] = omissionReason(rejection)
			s.warn("model endpoint rejected a tool; omitting it", zap.String("tool", tool.Name))
		}
	}
	if err := b.interruption(ctx); err != nil {
		return false, err
	}
	return omitted, nil
}

// interruption returns b.err if [isInterruption] is true of it, and otherwise nil.
func (b *toolBisection) interruption(ctx context.Context) error {
	if isInterruption(ctx, b.err) {
		return b.err
	}
	return nil
}

// search tests the given tools, and adds to b.suspects each one that the endpoint rejects even when a request has no
// other tool. It stops once it has used up maxProbes.
func (b *toolBisection) search(ctx context.Context, tools []model.Tool) {
	b.probes++
	switch {
	case b.probes > maxProbes, b.probe(ctx, tools) == nil:
	case len(tools) > 1:
		b.search(ctx, tools[:len(tools)/2])
		b.search(ctx, tools[len(tools)/2:])
	default:
		b.suspects = append(b.suspects, tools[0])
	}
}

// probe sends a short request that offers the given tools, and returns the endpoint's rejection. It returns nil if the
// request was accepted, or if it failed for another reason (see b.err).
func (b *toolBisection) probe(ctx context.Context, tools []model.Tool) *provider.Rejection {
	if b.err != nil {
		return nil //nolint:nilerr // the caller reads b.err
	}
	probe := b.shortSession(tools)
	request, err := probe.encode(ctx, b.plan)
	if err == nil {
		var response *model.Response
		if response, _, err = request.send(ctx, probe.newCall(nil)); err == nil {
			b.extra = b.extra.Add(response.Usage)
		}
	}
	switch rejection, ok := errors.AsType[*provider.Rejection](err); {
	case ok && rejection.Class == provider.Invalid:
		return rejection
	case !ok || rejection.Class != provider.Malformed: // a malformed response shows that the request was accepted
		b.err = err
	}
	return nil
}
