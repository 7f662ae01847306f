package mcpwire_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// scenario is one call, with all its untrusted inputs.
type scenario struct {
	version                              string
	tool, arguments, schema, traceParent string
	// status, media and answer are the status, content type and body of the server's response. The body is
	// sent in about cuts+1 chunks, with $ID replaced by the request's ID. With HTTP+SSE, it is sent as an
	// event.
	status        int
	media, answer string
	cuts          int
}

// oldest is the revision of HTTP+SSE.
const oldest = "2024-11-05"

const (
	oursPath = "/ours"
	sdkPath  = "/theirs"
)

// callTimeout is in virtual time, and longer than any response takes.
const callTimeout = 5 * time.Minute

// valid reports whether the scenario could occur: arguments and schemas are always valid JSON.
func (s *scenario) valid() bool {
	return utf8.ValidString(s.tool) && s.tool != "" && utf8.ValidString(s.traceParent) && isJSONObject(s.arguments) && isJSONObject(s.schema) && len(s.answer) < 64<<10
}

func isJSONObject(text string) bool {
	var object map[string]any
	return json.Unmarshal([]byte(text), &object) == nil && object != nil
}

// sdkOutcome is the outcome of a call through go-sdk's client.
type sdkOutcome struct {
	result *mcp.CallToolResult
	err    error
}

// run makes the call through go-sdk's client and through a Session, and compares the requests and the
// outcomes.
func (s *scenario) run(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		defer func() {
			if t.Failed() {
				t.Logf("scenario: %#v", *s)
			}
		}()
		st := newScenarioServer(t, s)
		theirs := s.runSDK(t, st)

		o := mcpwire.Options{URL: "http://peer.example" + oursPath, Client: st.client(t)}
		if s.version == oldest {
			o.Transport = messages.TransportSSE
		}
		session, err := mcpwire.Connect(t.Context(), o, "")
		if err != nil {
			t.Fatal(err)
		}
		defer session.Close()
		listing, err := session.ListTools(t.Context(), "", "")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
		defer cancel()
		call := &messages.CallTool{Tool: s.tool, Arguments: []byte(s.arguments), TraceParent: s.traceParent}
		got, err := session.CallTool(ctx, call)
		if failure.KindOf(err) == failure.KindDeadlineExceeded && s.version != oldest {
			t.Errorf("a call hung: %v", err)
		}
		s.sameRequests(t, st, len(listing.Tools) == 1)
		again := s.sameOutcome(t, got, err, theirs)
		st.respondWith(again)
		repeated, err := session.CallTool(t.Context(), call)
		if err != nil {
			t.Fatalf("the next call failed: %v", err)
		}
		// go-sdk drops a payload in nonstandard fields. We show its JSON object as it was sent.
		shownAsSent := strings.Count(got.GetText(), "{") > strings.Count(repeated.Text, "{")
		if again != okResult && !shownAsSent && (validUTF8(repeated.Text) != validUTF8(got.Text) || repeated.IsError != got.IsError) {
			t.Errorf("rendered %q, but %q for %s", got, repeated, again)
		}
	})
}

func (s *scenario) runSDK(t *testing.T, st *scenarioServer) sdkOutcome {
	client := mcp.NewClient(&mcp.Implementation{Name: "psych-go", Version: release.Version()}, &mcp.ClientOptions{
		Capabilities: &mcp.ClientCapabilities{}, MultiRoundTrip: &mcp.MultiRoundTripOptions{Disabled: true},
	})
	var transport mcp.Transport = &mcp.StreamableClientTransport{Endpoint: "http://peer.example" + sdkPath, HTTPClient: st.client(t), DisableStandaloneSSE: true}
	options := &mcp.ClientSessionOptions{}
	if s.version == oldest {
		transport = &mcp.SSEClientTransport{Endpoint: "http://peer.example" + sdkPath, HTTPClient: st.client(t)}
		options.ProtocolVersion = legacy
	}
	session, err := client.Connect(t.Context(), transport, options)
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	if _, err := session.ListTools(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
	defer cancel()
	params := &mcp.CallToolParams{Name: s.tool, Arguments: json.RawMessage(s.arguments)}
	if s.traceParent != "" {
		params.Meta = mcp.Meta{"traceparent": s.traceParent}
	}
	return callSDK(ctx, session, params)
}

// callSDK recovers from the panics that some responses cause in go-sdk.
func callSDK(ctx context.Context, session *mcp.ClientSession, params *mcp.CallToolParams) (outcome sdkOutcome) {
	defer func() {
		if fallen := recover(); fallen != nil {
			outcome.err = fmt.Errorf("panicked: %v", fallen)
		}
	}()
	outcome.result, outcome.err = session.CallTool(ctx, params)
	return outcome
}

// sameRequests compares all requests up to the call.
func (s *scenario) sameRequests(t *testing.T, st *scenarioServer, offered bool) {
	ours, theirs := upToTheCall(st.requests(oursPath)), upToTheCall(st.requests(sdkPath))
	if len(theirs) == 0 {
		return // the SDK could not write it
	}
	if len(ours) != len(theirs) {
		t.Fatalf("%d requests, the SDK's are %d:\n%v\n%v", len(ours), len(theirs), ours, theirs)
	}
	schema := canonical([]byte(s.schema))
	for i := range ours {
		one, other := s.mcpHeaders(ours[i].header), s.mcpHeaders(theirs[i].header)
		if ours[i].rpc == "tools/call" && !(offered && sdkReadsAnnotations(schema) && !ambiguous(s.schema)) {
			maps.DeleteFunc(one, isParam)
			maps.DeleteFunc(other, isParam)
		}
		if ours[i].method != theirs[i].method || !reflect.DeepEqual(one, other) || !reflect.DeepEqual(ours[i].body, theirs[i].body) {
			t.Errorf("request %d is\n%v %v\nand the SDK's\n%v %v", i, one, ours[i].body, other, theirs[i].body)
		}
	}
}

func upToTheCall(requests []receivedRequest) []receivedRequest {
	for i, r := range requests {
		if r.rpc == "tools/call" {
			return requests[:i+1]
		}
	}
	return nil
}

func isParam(field string, _ []string) bool { return strings.HasPrefix(field, "Mcp-Param-") }

// mcpHeaders returns the headers that MCP specifies.
func (s *scenario) mcpHeaders(all http.Header) http.Header {
	own := make(http.Header)
	for field, values := range all {
		switch field {
		case "Content-Type":
			own[field] = values
		case "Accept", "Mcp-Protocol-Version":
			if s.version != oldest { // 2024-11-05 specifies neither
				own[field] = values
			}
		case "Mcp-Name":
			own[field] = []string{s.decodeName(values[0])}
		default:
			if strings.HasPrefix(field, "Mcp-") {
				own[field] = values
			}
		}
	}
	return own
}

// sameOutcome compares the outcomes. It returns an equivalent result for the server to send next.
func (s *scenario) sameOutcome(t *testing.T, got *messages.ToolResult, err error, theirs sdkOutcome) string {
	reply := s.reply()
	switch {
	case err == nil && theirs.err == nil && isFinalResult(reply["result"]) && !ambiguous(s.answer):
		sameResult(t, got, theirs.result)
		if !hasEmptyText(theirs.result) {
			return reencode(t, theirs.result, got.Structured)
		}
	case err == nil && theirs.err != nil && !lenient(theirs.err, reply):
		t.Errorf("accepted %q, which the SDK rejects: %v", got, theirs.err)
	case err == nil && isFinalResult(reply["result"]):
		return string(reply["result"])
	case err == nil:
	case theirs.err == nil && isFinalResult(reply["result"]):
		t.Errorf("refused with %q, and the SDK has %s", err, reencode(t, theirs.result, nil))
	case theirs.err != nil && hasErrorCode(reply["error"]) && !ambiguous(s.answer):
		sameError(t, err, theirs.err)
	}
	return okResult
}

// reencode encodes go-sdk's parsed result as JSON. It uses the Session's structured value, because that
// appears verbatim in the rendered text.
func reencode(t *testing.T, result *mcp.CallToolResult, structured []byte) string {
	content, err := json.Marshal(result.Content)
	if err != nil {
		t.Fatal(err)
	}
	text := `{"resultType":"complete","isError":` + strconv.FormatBool(result.IsError) + `,"content":` + string(content)
	if structured != nil {
		text += `,"structuredContent":` + string(structured)
	}
	return text + "}"
}

func sameResult(t *testing.T, got *messages.ToolResult, want *mcp.CallToolResult) {
	var structured any
	if len(got.Structured) > 0 {
		decoder := json.NewDecoder(bytes.NewReader(got.Structured))
		decoder.UseNumber()
		if err := decoder.Decode(&structured); err != nil {
			t.Error(err)
		}
	}
	wanted := want.StructuredContent
	if _, isNull := wanted.(json.RawMessage); isNull { // go-sdk distinguishes null from an absent value in this way
		wanted = nil
	}
	if got.IsError != want.IsError || !reflect.DeepEqual(structured, wanted) {
		t.Errorf("%q, the SDK has %s", got, reencode(t, want, nil))
	}
	var texts []string
	for _, block := range want.Content {
		text, ok := block.(*mcp.TextContent)
		if !ok {
			return
		}
		texts = append(texts, text.Text)
	}
	if text := strings.Join(texts, "\n"); text != "" && !hasEmptyText(want) && validUTF8(text) != validUTF8(got.Text) {
		t.Errorf("the text %q, the SDK has %q", got.Text, text)
	}
}

// sameError compares the JSON-RPC errors that the two clients report.
func sameError(t *testing.T, err, theirs error) {
	want, ok := errors.AsType[*jsonrpc.Error](theirs)
	if !ok || isSDKError(want) {
		return
	}
	fault, _ := errors.AsType[*mcpwire.Fault](err)
	if fault != nil && fault.Status == http.StatusUnauthorized {
		return // a 401 concerns the credential, whatever its body contains
	}
	if fault == nil || fault.Server == nil {
		t.Errorf("%v, the SDK got %+v", err, want)
		return
	}
	if fault.Server.Code != want.Code || validUTF8(fault.Server.Message) != validUTF8(want.Message) || !reflect.DeepEqual(canonical(fault.Server.Data), canonical(want.Data)) {
		t.Errorf("%+v, the SDK got %+v", fault.Server, want)
	}
}
