package mcpserver

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/mcpresult"
)

func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"a","n\u0061me":"b","arguments":{"a":[1]},"_meta":{"progressToken":"x"}}}`,
		`{"jsonrpc":"2.0","id":-1e3,"method":"m","params":{"name":"a"},"params":null}`,
		`[{"jsonrpc":"2.0","method":"notifications/x"},{"jsonrpc":"2.0","id":"a","error":{}}]`, `[]`, `{"id":{}}`, ``,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		parsed, batch, err := Parse(body)
		if err != nil {
			return
		}
		if !batch {
			body = fmt.Appendf(nil, "[%s]", body)
		}
		var reference []map[string]json.RawMessage
		if err := json.Unmarshal(body, &reference); err != nil || len(reference) != len(parsed) {
			t.Fatalf("parsed %d messages; encoding/json has %d, %v", len(parsed), len(reference), err)
		}
		for i, m := range parsed {
			var params map[string]json.RawMessage
			var method, name string
			_ = json.Unmarshal(reference[i]["params"], &params)
			_ = json.Unmarshal(reference[i]["method"], &method)
			_ = json.Unmarshal(params["name"], &name)
			if m.Method != method || m.Name != name || !bytes.Equal(m.ID, nonNull(reference[i]["id"])) || !bytes.Equal(m.Arguments, nonNull(params["arguments"])) {
				t.Errorf("parsed %q; encoding/json has %s", m, reference[i])
			}
			if client := ParseClient(m.Params, m.Params); utf8.RuneCountInString(client.Name) > maxClientName {
				t.Errorf("the client name %q is too long", client.Name)
			}
		}
	})
}

func post(version, body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header = http.Header{"Content-Type": {"Application/JSON; charset=utf-8"}, "Accept": {"*/*"}, versionHeader: {version}}
	return r
}

func TestRead_RejectsInvalidRequests(t *testing.T) {
	const ping = `{"jsonrpc":"2.0","id":1,"method":"ping"}`
	for body, want := range map[string]string{
		"": "not valid JSON", ping + "x": "not valid JSON", "\"\xff\"": "not valid JSON", "7": "not an object",
		"[]": "a batch must have", "[" + ping + "]": "do not allow batches", strings.Repeat(" ", maxBody+1): "exceeds",
		`{"id":1,"method":"ping"}`:                             "jsonrpc must be",
		`{"jsonrpc":"2.0","method":"tools/call"}`:              "id is missing",
		`{"jsonrpc":"2.0","id":[],"method":"ping"}`:            "id must be",
		`{"jsonrpc":"2.0","id":1,"method":"ping","params":[]}`: "params must be",
	} {
		if _, _, err := Read(t.Context(), httptest.NewRecorder(), post("2025-11-25", body), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Read(%.60q) = %v, want %q", body, err, want)
		}
	}
}

// relayed returns the result that a client reads from an event stream.
func relayed(t *testing.T, version, result string) json.RawMessage {
	recorder := httptest.NewRecorder()
	response := NewResponse(recorder, post(version, ""), false)
	response.Send(nil, "notifications/progress", []byte("{}"))
	response.Result([]byte("1"), []byte(result))
	lines := strings.FieldsFunc(recorder.Body.String(), func(r rune) bool { return r == '\r' || r == '\n' })
	var message struct{ Result json.RawMessage }
	if len(lines) != 4 || json.Unmarshal([]byte(strings.TrimPrefix(lines[3], "data:")), &message) != nil {
		t.Fatalf("invalid stream %q", lines)
	}
	return message.Result
}

func FuzzResult(f *testing.F) {
	for _, seed := range []string{"{ \r\n}", `{"resultType":null,"a":1.0}`, "{\"content\":[\n\n1],\"structuredContent\":[1]} "} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, result string) {
		if _, err := mcpresult.Split([]byte(result)); err != nil || !json.Valid([]byte(result)) || !utf8.ValidString(result) {
			return
		}
		relayed(t, "2025-11-25", result)
		got, want := rawjson.Decode(relayed(t, stateless, result)).(map[string]any), rawjson.Decode([]byte(result)).(map[string]any)
		if want["resultType"] != "input_required" {
			want["resultType"] = "complete"
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestResult_OlderClientGetsArrayAsText(t *testing.T) {
	const want = `{"content":[{"text":"[1]","type":"text"}]}`
	for _, result := range []string{`{"structuredContent":[1]}`, `{"structuredContent":[1],` + want[1:]} {
		if got := relayed(t, "2025-11-25", result); string(got) != want {
			t.Errorf("%s became %s", result, got)
		}
	}
}

func TestValidate_RejectsDuplicateArguments(t *testing.T) {
	m := Message{Method: "tools/call", Arguments: []byte(`{"order":{"amount":900,"amount":1}}`)}
	if err := m.Validate(http.Header{}); err == nil || !strings.Contains(err.Error(), `duplicate key "amount"`) {
		t.Errorf("Validate = %v, want an error about the duplicate key", err)
	}
}
