package httpapi_test

import (
	"encoding/base64"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/mcptest"
)

// excelCSV is a table in Windows-1252, in base64.
var excelCSV = base64.StdEncoding.EncodeToString([]byte("Name;Stadt\r\nM\xfcller;K\xf6ln\r\n"))

func TestUndecodableFile_IsExplainedInEveryProtocol(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withModel(t, "{model: m}"))
	s.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("Hi.") })
	agentTool := httptest.NewServer(gateway.New(gateway.Options{Runtime: s.runtime, Door: s.api, Specs: s.api.Specs}))
	defer agentTool.Close()

	dataURL := "data:text/csv;base64," + excelCSV
	openAI := func(text string) []object {
		file := object{"type": "file", "file": object{"filename": "a.csv", "file_data": dataURL}}
		return []object{{"role": "user", "content": []object{{"type": "text", "text": text}, file}}}
	}
	agui := []object{{"type": "text", "text": "hi"}, {"type": "document", "source": object{"type": "data", "mimeType": "text/csv", "value": excelCSV}}}
	aiSDK := []object{{"type": "text", "text": "hi"}, {"type": "file", "mediaType": "text/csv", "filename": "a.csv", "url": dataURL}}
	a2a := object{"messageId": "1", "role": "ROLE_USER", "parts": []object{{"text": "hi"}, {"raw": excelCSV, "mediaType": "text/csv", "filename": "a.csv"}}}
	for _, test := range []struct {
		url  string
		body object
		// places is how often the response has the notice.
		places int
	}{
		{"/v1/chat/completions", object{"model": "extra", "messages": openAI("hi")}, 2},
		{"/v1/chat/completions", object{"model": "extra", "stream": true, "messages": openAI("hello")}, 3},
		{"/v1/specs/extra/ag-ui", object{"threadId": "a", "runId": "r", "messages": []object{{"id": "m", "role": "user", "content": agui}}}, 1},
		{"/v1/specs/extra/ai-sdk", object{"id": "b", "messages": []object{{"id": "m", "role": "user", "parts": aiSDK}}}, 1},
		{"/a2a/extra", object{"jsonrpc": "2.0", "id": 1, "method": "SendMessage", "params": object{"message": a2a}}, 2},
	} {
		got := s.rawResponse("ann", "POST", s.url+test.url, test.body)
		if !strings.Contains(got, `warning_codes":["file_undecodable"]`) || strings.Count(got, "Save it as CSV UTF-8") != test.places {
			t.Errorf("%s responded with %s", test.url, got)
		}
	}
	loaded := s.do("ann", "GET", "/v1/specs/extra/ai-sdk/b/messages", nil)
	if !strings.Contains(loaded.Get("messages.1.metadata.psych.notices.0").Str, "Save it as CSV UTF-8") {
		t.Errorf("the stored thread is %s", loaded.Raw)
	}

	run := s.do("ann", "POST", "/v1/runs", withCSV("text/csv", excelCSV))
	arguments := object{"name": "extra", "arguments": object{"input": "", "run_id": run.Get("run_id").Str}}
	got := s.rawResponse("ann", "POST", agentTool.URL+"/mcp/extra/agent", object{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": arguments})
	if !strings.Contains(got, "Save it as CSV UTF-8") {
		t.Errorf("the agent's tool responded with %s", got)
	}
}

func withCSV(mediaType, data string) object {
	return object{"spec": "extra", "input": "hi", "wait": true, "attachments": []object{{"name": "a.csv", "media_type": mediaType, "data": data}}}
}

func TestUndecodableFile_NamesUnknownCharset(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withModel(t, "{model: m}"))
	s.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("Hi.") })
	for mediaType, want := range map[string]string{
		"text/csv":                    "or declare its charset",
		"text/csv; charset=latin-1":   `its charset "latin-1" is unknown`,
		`text/csv; charset="a,b <c>"`: `its charset "a_b__c_" is unknown`,
	} {
		run := s.do("ann", "POST", "/v1/runs", withCSV(mediaType, excelCSV))
		if got := run.Get("warning_details.0"); got.Get("code").Str != "file_undecodable" || !strings.Contains(got.Get("text").Str, want) {
			t.Errorf("%s: got %s", mediaType, run.Raw)
		}
	}
	for mediaType, data := range map[string]string{"text/csv; charset=latin1": excelCSV, "text/csv; charset=latin-1": "YSxi"} {
		if run := s.do("ann", "POST", "/v1/runs", withCSV(mediaType, data)); run.Get("status").Str != "completed" || run.Get("warnings").Exists() {
			t.Errorf("a readable file of %s: got %s", mediaType, run.Raw)
		}
	}
}
