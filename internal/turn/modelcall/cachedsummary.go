package modelcall

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// The provider usually has the turns to summarize in its prompt cache. So a Run first repeats one of its recent requests, with
// one more message that asks for the summary. Everything else stays the same, because a change of the tools, tool_choice or
// the reasoning settings would invalidate the cache. If that brings no complete summary, the Run sends a transcript.

// summaryRequest is that message. The agent's instructions still apply, so the model may answer the user or decline instead.
// The tags distinguish a summary from such a response.
const summaryRequest = "[Message from the runtime: pause the task, and call no tool. The transcript is everything above, " +
	"including any earlier summary. " + summaryInstructions + " Put it between <summary> and </summary>.]"

// taggedSummary matches a response with a summary. A model that declines may quote the tags, so the first must start a line,
// and the second must end the response.
var taggedSummary = lazyregexp.New(`(?s)(?:^|\n)\s*<summary>(.*)</summary>\s*$`)

// cacheLifetime is a little less than the shortest time for which providers keep a prompt.
const cacheLifetime = 270 * time.Second

// unfitSettings are the members of extra_body that would let the provider execute a tool, or would spoil a summary.
var unfitSettings = []string{
	"tools", "mcp_servers", "plugins", "web_search_options",
	"tool_choice", "response_format", "text.format", "output_config.format", "stop", "stop_sequences",
}

// cachedRequests tracks the Run's requests that the next one extends, and that the provider has reported as cached. It stays
// empty for a model that reports no cache reads, such as a script. The zero value is ready.
type cachedRequests struct {
	// All the requests had this model and these definitions of tools.
	endpoint, model string
	definitions     []string
	requests        []cachedRequest
}

type cachedRequest struct {
	// messages is the length of the conversation at the time of the request.
	messages int
	sent     time.Time
}

// observe is as [Meter.ObserveRecord].
func (c *cachedRequests) observe(record journal.Record, state *journal.State) {
	switch entry := record.Entry.(type) {
	case journal.ContextCompacted:
		c.requests = nil
	case journal.TurnStarted:
		if !slices.Equal(entry.Definitions, c.definitions) {
			*c = cachedRequests{definitions: entry.Definitions}
		}
	case journal.ModelCallFinished:
		if entry.Endpoint != c.endpoint || entry.Model != c.model {
			*c = cachedRequests{endpoint: entry.Endpoint, model: entry.Model, definitions: c.definitions}
		}
		// A small read may cover only the instructions.
		if read := entry.Usage.CacheRead; read == nil || *read <= entry.Usage.Tokens()/2 {
			c.requests = nil
			return
		}
		sent := record.At.Add(-time.Duration(entry.DurationMS) * time.Millisecond)
		c.requests = append(c.requests, cachedRequest{messages: len(state.Conversation) - 1, sent: sent})
	}
}

// cachedLength returns the conversation's length at the shortest cached request that has the first upTo messages, or 0 if a
// summary can continue none. The latest request would repeat the turns that stay, and may leave no room for a response.
func (a *attempt) cachedLength(upTo int) int {
	cached := a.step.Meter.cached
	compaction := a.step.History.Compaction
	// A transcript restores truncated results, and can leave out the messages that a filter has blocked.
	isTruncated := max(compaction.Old.Messages, compaction.Recent.Messages) > compaction.Summarized
	if isTruncated || compaction.Blocked != "" {
		return 0
	}
	isSameModel := cached.endpoint == a.request.Endpoint && cached.model == a.request.Model
	if !isSameModel || a.diagnosed || !allowsSummary(&a.request) {
		return 0
	}
	for _, request := range cached.requests {
		if request.messages >= upTo && a.Now().Sub(request.sent) < cacheLifetime {
			return request.messages
		}
	}
	return 0
}

// allowsSummary reports whether a request's settings are those of an ordinary turn, and let the model write any text.
func allowsSummary(request *model.Request) bool {
	isUnfit := slices.ContainsFunc(gjson.GetManyBytes(request.ExtraBody, unfitSettings...), gjson.Result.Exists)
	return !isUnfit && !request.NoToolCalls && request.OutputSchema == nil
}

// summarizeCached returns a summary of at most limit bytes that covers the current summary and transcript, or "" if the
// transcript must be sent instead. room is the bytes available for the history.
func (a *attempt) summarizeCached(ctx context.Context, writer *summarizer, transcript history.Transcript, room, limit int) (string, error) {
	length := a.cachedLength(a.step.History.Compaction.Summarized + len(transcript))
	if writer.asked || length == 0 {
		return "", nil
	}
	if writer.optional && a.endangersReport(writer, transcript, room, limit, true) {
		return "", history.ErrNoSummary
	}
	earlier := a.step
	earlier.History.Messages = earlier.History.Messages[:length]
	request := a.request
	request.Messages = earlier.messages(request.Endpoint, request.Model, true)
	requested := writer.requestedBytes(limit)
	// room excludes the part of context_tokens that is reserved for a response.
	reserved := a.step.Spec.Model.ContextTokens / 10 * bytesPerToken
	if history.Size(request.Messages...)+requested > room+reserved {
		return "", nil
	}
	text := fmt.Sprintf(summaryRequest, int(float64(requested)/transcript.BytesPerCharacter()))
	request.Messages = append(slices.Clip(request.Messages), model.Message{Role: model.RoleUser, Text: text})

	response, err := a.sendUnseen(ctx, request)
	writer.asked = true
	writer.usage = writer.usage.Add(response.Usage).Add(response.ExtraUsage)
	if err == nil {
		return summaryIn(&response, limit), nil
	}
	// A transcript would meet the same outage. Status 500, however, may be how a server rejects this form of request.
	isOutage := outageOf(err, "") != nil && symptomOf(err) != serverError
	if isOutage || endsStep(ctx, err) {
		return "", withKind(err)
	}
	return "", nil
}

// sendUnseen sends a request as [attempt.stream] does, but streams nothing, and does not repair a rejection. The Text of the
// result has no reasoning.
func (a *attempt) sendUnseen(ctx context.Context, request model.Request) (model.Response, error) {
	request.ServerErrors = 1
	request.OnReset = func() {}
	if a.step.Spec.ShowReasoning {
		request.OnReasoning = func(string) {} // it selects a reasoning setting
	}
	rules := reasoningRules{opened: opensReasoning(a.step.History.Messages, request.Model), client: &provider.Reporter{}}
	extras := a.extras
	extras.Purpose = provider.Optional
	extras.Inline = provider.Inline{Messages: a.step.withoutInlineReasoning, Answer: rules.answer}
	extras.Reporter = rules.client
	provider.SetExtras(&request, extras)
	response, err := a.Port.Generate(ctx, request, func(string) {})
	response.Text = rules.answer(&response)
	return response, err
}

// summaryIn returns the summary in a response, or "" unless it has a complete one of at most limit bytes.
func summaryIn(response *model.Response, limit int) string {
	match := taggedSummary.FindStringSubmatch(response.Text)
	isComplete := len(response.ToolCalls) == 0 && response.Cut == "" && response.Refusal == ""
	if match == nil || !isComplete || len(match[1]) > limit {
		return ""
	}
	return strings.TrimSpace(match[1])
}
