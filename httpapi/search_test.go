package httpapi_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/httpapi"
)

func TestRuns_FiltersConversationsAndParts(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	const png = "\x89PNG\r\n\x1a\n"
	started := s.do("ann", "POST", "/v1/runs", object{
		"spec": "support", "input": "first", "wait": true, "metadata": object{"ticket": "7", "a.b": "ü &"},
		"attachments": []object{{"data": []byte(png)}, {"data": []byte("<svg/>\x00"), "media_type": "image/svg+xml", "name": "a\"\r\n.svg"}},
	})
	first := started.Get("run_id").Str
	second := s.do("ann", "POST", "/v1/runs/"+first+"/follow-up", object{"input": "second", "wait": true, "metadata": object{"ticket": "8"}}).Get("run_id").Str
	s.startOf("eve", "sales", "other")
	for query, want := range map[string]string{
		"spec=sales": `["other"]`, "spec=crm": `[]`, "tenant=acme&since=1d&until=9999-01-01": `["second","first"]`, "until=1d": `[]`,
		"metadata.ticket=8": `["second"]`, "metadata.ticket=7&metadata.a.b=%C3%BC+%26": `["first"]`, "q=SECOND&status=": `["second"]`,
		"kind=gateway": `[]`, "conversation=" + first + "&before=" + second: `["first"]`,
	} {
		if got := s.do("root", "GET", "/v1/runs?"+query, nil); got.Get("runs.#.input_preview").Raw != want {
			t.Errorf("%s: got %s, want %s", query, got.Raw, want)
		}
	}
	if got := s.do("ann", "GET", "/v1/conversations", nil); got.Get("conversations.#.[id,run_count]").Raw != `[["`+first+`",2]]` {
		t.Errorf("conversations: %s", got.Raw)
	}
	for path, want := range map[string]string{first: `["7","8"]`, second: `["7","8"]`, first + "?limit=1": `["8"]`, first + "?before=" + second: `["7"]`} {
		if got := s.do("ann", "GET", "/v1/conversations/"+path, nil); got.Get("runs.#.metadata.ticket").Raw != want || got.Get("id").Str != first {
			t.Errorf("conversation %s: %s", path, got.Raw)
		}
	}

	image := "/parts/" + started.Get("attachments.0.digest").Str
	response := s.send("GET", "/v1/runs/"+first+image, "")
	if data, _ := io.ReadAll(response.Body); string(data) != png || response.Header.Get("Content-Type") != "image/png" {
		t.Errorf("image: %q, %v", data, response.Header)
	}
	header := s.send("GET", "/v1/runs/"+first+"/parts/"+started.Get("attachments.1.digest").Str, "").Header
	if header.Get("Content-Type") != "application/octet-stream" || !strings.HasPrefix(header.Get("Content-Disposition"), "attachment;") {
		t.Errorf("SVG is not a download: %v", header)
	}
	for _, who := range []string{"bob", "eve"} {
		for _, path := range []string{"conversations/" + first, "runs/" + first + "/events", "runs/" + first + image, "runs/" + s.start(who, "own") + image} {
			if got := s.do(who, "GET", "/v1/"+path, nil); got.status != http.StatusNotFound {
				t.Errorf("%s reads %s: %d", who, path, got.status)
			}
		}
		if got := s.do(who, "GET", "/v1/conversations?tenant=acme&principal=ann&conversation="+first, nil); strings.Contains(got.Raw, first) {
			t.Errorf("%s lists %s", who, got.Raw)
		}
	}
}

func TestRuns_ErrorsNameTheBadInput(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	expect := func(got apiResponse, name string) {
		t.Helper()
		if got.status != http.StatusBadRequest || !strings.Contains(got.Get("error.message").Str, name) {
			t.Errorf("%s: %d %s", name, got.status, got.Raw)
		}
	}
	for _, query := range []string{
		"since=yesterday", "until=01/02/2026", "since=1h&until=2h", "kind=x", "limit=-1", "tenant=%00", "metadata.=x",
		"stauts=suspended", "status=done", "tenant=acme&tenant=globex", "note=100%", "logins=mine", "logins=own&logins=own",
	} {
		expect(s.do("ann", "GET", "/v1/runs?"+query, nil), query[:strings.IndexAny(query, ".=")])
	}
	for _, query := range []string{"status=done", "spce=crm", "spec=a&spec=b", "spec=%zz"} {
		expect(s.do("ann", "GET", "/v1/conversations?"+query, nil), query[:strings.IndexByte(query, '=')])
	}
	for name, body := range map[string]object{
		"wait must be true or false": {"wait": "30s"}, "not both": {"wait": true, "stream": true}, "metadata must be": {"metadata": "a"},
		"metadata.n": {"metadata": object{"n": 1}}, "metadata.long": {"metadata": object{"long": strings.Repeat("x", 513)}},
	} {
		body["spec"], body["input"] = "support", "hi"
		expect(s.do("ann", "POST", "/v1/runs", body), name)
	}
	if got := s.do("ann", "GET", "/v1/runs", nil); got.Get("runs").Raw != "[]" {
		t.Errorf("a rejected request started a Run: %s", got.Raw)
	}
}

func TestStart_RecordsTraceAndMetadataOnEveryRoute(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	start := func(path string, body object, digit, wantTicket string) string {
		t.Helper()
		parent := "00-" + strings.Repeat(digit, 32) + "-00f067aa0ba902b7-01"
		body["wait"] = true
		location := s.do("ann", "POST", path, body, func(r *http.Request) {
			r.Header["Traceparent"], r.Header["Tracestate"] = []string{parent}, []string{"a=1", "b=2"}
		}).header.Get("Location")
		got := s.do("ann", "GET", location+"/records", nil).Get("records.0")
		if got.Get("traceparent").Str != parent || got.Get("tracestate").Str != "a=1,b=2" || got.Get("metadata.ticket").Str != wantTicket {
			t.Errorf("%s: %s", path, got)
		}
		return location
	}
	path := start("/v1/runs", object{"spec": "support", "input": "drop", "metadata": object{"ticket": "7"}}, "1", "7")
	s.do("ann", "POST", path+"/cancel", nil)
	s.awaitStatus("ann", strings.TrimPrefix(path, "/v1/runs/"), "aborted")
	start(path+"/retry", object{}, "2", "7")
	start(path+"/follow-up", object{"input": "hi"}, "3", "")
}

func TestCORS_AllowsOnlyConfiguredOrigins(t *testing.T) {
	t.Parallel()
	const allowed = "https://app.example.com"
	s := newFixture(t, func(o *httpapi.Options) { o.CORSOrigins = []string{"https://App.example.com:443/"} })
	for origin, want := range map[string]string{allowed: allowed, allowed + ".example.org": "", "http://app.example.com": "", "null": ""} {
		preflight := s.send("OPTIONS", "/v1/runs", "", "Origin", origin, "Authorization", "", "Access-Control-Request-Method", "POST")
		accepted := preflight.StatusCode == http.StatusNoContent && strings.Contains(preflight.Header.Get("Access-Control-Allow-Headers"), "traceparent, tracestate")
		if accepted != (want != "") {
			t.Errorf("preflight from %s: %d %v", origin, preflight.StatusCode, preflight.Header)
		}
		for _, response := range []*http.Response{preflight, s.send("GET", "/v1/runs", "", "Origin", origin, "Authorization", "")} {
			if response.Header.Get("Access-Control-Allow-Origin") != want || response.Header.Get("Vary") != "Origin" {
				t.Errorf("%s: %v", origin, response.Header)
			}
		}
	}
}
