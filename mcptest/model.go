package mcptest

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"testing"
)

// Model is a model endpoint on a loopback socket. It implements the Chat Completions,
// Responses and Messages APIs, with and without streaming. It rejects what all providers
// reject, such as invalid tool names and calls without results; [Model.Enforce] adds the
// rules of one provider. Its methods are safe for concurrent use.
type Model struct {
	tb      testing.TB
	address string

	monitor
	answers []ModelAnswer
	compute func(ModelRequest) ModelAnswer
	key     string
	log     []ModelRequest

	provider provider
}

// NewModel starts an endpoint that sends the given responses in order, one per request, and then rejects
// requests with 400. It stops at the end of the test.
func NewModel(tb testing.TB, answers ...ModelAnswer) *Model {
	tb.Helper()
	return NewModelAt(tb, "", answers...)
}

// NewModelAt is like [NewModel], but listens on a local address; "" is loopback.
func NewModelAt(tb testing.TB, host string, answers ...ModelAnswer) *Model {
	tb.Helper()
	listener := listenAt(tb, "model", host)
	m := &Model{
		tb:      tb,
		address: listener.Addr().String(),
		answers: answers,
		monitor: monitor{changed: make(chan struct{})},
	}
	tb.Cleanup(serve(listener, m, false).stop)
	return m
}

// URL is the base URL for OpenAI's APIs, which ends in /v1. After [Model.Enforce] it has the
// path and query of that provider's base URL.
func (m *Model) URL() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.provider.name == "" {
		return m.AnthropicURL() + "/v1"
	}
	return m.AnthropicURL() + m.provider.base
}

// AnthropicURL returns the base URL of the Messages API, which is served at /v1/messages.
func (m *Model) AnthropicURL() string { return "http://" + m.address }

// Play appends responses to the script.
func (m *Model) Play(answers ...ModelAnswer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.answers = append(slices.Clone(m.answers), answers...)
}

// AnswerWith computes every response from its request. nil restores the script.
func (m *Model) AnswerWith(compute func(ModelRequest) ModelAnswer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.compute = compute
}

// RequireKey makes the endpoint require key as the bearer token or, for the Messages API, as
// X-Api-Key. An empty key disables the check.
func (m *Model) RequireKey(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.key = key
}

// Requests returns the recorded requests, oldest first.
func (m *Model) Requests() []ModelRequest {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.log)
}

// WaitFor waits for n requests and returns them. It fails the test after a minute. Call it on the test's
// goroutine.
func (m *Model) WaitFor(n int) []ModelRequest {
	m.tb.Helper()
	var log []ModelRequest
	if !m.wait(func() bool { log = slices.Clone(m.log); return len(log) >= n }) {
		m.tb.Fatalf("mcptest: received %d of %d model requests within %v", len(log), n, patience)
	}
	return log
}

// ServeHTTP implements [http.Handler].
func (m *Model) ServeHTTP(w http.ResponseWriter, hr *http.Request) {
	body, err := io.ReadAll(hr.Body)
	if err != nil {
		return // the client hung up
	}
	request := ModelRequest{Request: NewRequest(hr, body)}
	m.mu.Lock()
	p := m.provider
	key := m.key
	m.mu.Unlock()
	format := p.route(hr)
	if hr.Method != http.MethodPost || format == nil {
		ModelFailure(http.StatusNotFound, "Unknown request URL").write(w, cmp.Or[api](format, chatCompletions{}), request, hr)
		return
	}
	var malformed *rejection
	switch invalid := format.parse(&request, body); {
	case key != "" && key != p.key(request):
		malformed = &rejection{status: http.StatusUnauthorized, message: "Incorrect API key provided"}
	case invalid != "":
		malformed = badRequest("%s", invalid)
	}
	broken := p.check(format, &request)
	rejected := cmp.Or(malformed, broken, p.checkWindow(format, request))
	if rejected == nil {
		p.complete(m.take(request, true), format, request).write(w, format, request, hr)
		return
	}
	request.Rejected = rejected.message
	m.take(request, malformed != nil && p.name == "")
	p.reject(format, request, *rejected).write(w, format, request, hr)
}

// api is a wire format that a Model implements.
type api interface {
	// parse fills in request, and returns why a real endpoint would reject it, or "".
	parse(request *ModelRequest, body []byte) (invalid string)
	// chunks returns the encoded chunks of a streamed response, and separately the stream's terminator, which
	// a broken stream omits.
	chunks(a ModelAnswer, request ModelRequest) (chunks []string, end string)
	// completion returns the body of a response that is not streamed.
	completion(a ModelAnswer, request ModelRequest) object
	// failure returns the body of an error response. The event method encodes an error that is sent within a
	// stream.
	failure(status int, message string) object
	event(raw string) string
}

// apis maps paths to wire formats.
var apis = map[string]api{"/v1/chat/completions": chatCompletions{}, "/v1/messages": messages{}, "/v1/responses": responses{}}

// take logs a request and, if consume is set, returns the next answer.
func (m *Model) take(request ModelRequest, consume bool) ModelAnswer {
	m.mu.Lock()
	m.log = append(m.log, request)
	m.wake()
	compute := m.compute
	var next ModelAnswer
	switch {
	case compute != nil, !consume:
	case len(m.answers) == 0:
		next = ModelFailure(http.StatusBadRequest, "no scripted responses remain")
	default:
		next = m.answers[0]
		m.answers = m.answers[1:]
	}
	m.mu.Unlock()
	if compute != nil && consume {
		return compute(request)
	}
	return next
}

// ModelRequest is a request that a [Model] received.
type ModelRequest struct {
	Request // the HTTP request, with its complete body
	Model   string
	Stream  bool
	// MaxTokens is the output limit; 0 if the request has none.
	MaxTokens int
	// IncludeUsage reports that a streamed response must end with its usage.
	IncludeUsage bool
	Messages     []ModelMessage
	Tools        []ModelTool
	// Images is the number of images in the messages.
	Images int
	// Reasoning is the number of earlier responses whose reasoning state came back intact.
	// An endpoint issues such state only after [Model.Enforce].
	Reasoning int
	// Rejected is the error message with which the endpoint rejected the request, or "".
	Rejected string

	imageBytes int    // how much of the messages' Content is image data
	binding    string // what the response's thinking block is bound to
}

// Token returns the request's API key, or "".
func (r ModelRequest) Token() string {
	if key := cmp.Or(r.Header.Get("X-Api-Key"), r.Header.Get("Api-Key")); key != "" {
		return key
	}
	return r.Request.Token()
}

// ModelMessage is one message of a conversation. Other APIs are converted to the Chat Completions form: the
// system prompt has the role "system", and each tool result the role "tool".
type ModelMessage struct {
	Role string
	// Content is the text, or the raw JSON of other content.
	Content    string
	ToolCalls  []ModelCall
	ToolCallID string
	// Failed reports whether a tool result is marked as an error. The OpenAI APIs have no flag for that, so there it
	// reports the first line "Error:", which Content omits.
	Failed bool
}

// ModelTool is a tool that the model was offered.
type ModelTool struct {
	Name        string
	Description string
	// Parameters is the schema, byte for byte.
	Parameters json.RawMessage
}
