package httpapi_test

import (
	"io"
	"strings"
	"testing"
)

func TestInspect_ReturnsRequestsAndCases(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	run := s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "find", "wait": true}).header.Get("Location")
	got := s.do("ann", "GET", run+"/turns/2/request", nil)
	if got.Get("messages.#.role").Raw != `["user","assistant","tool"]` || got.Get("messages.2.text").Str != "a teapot" || got.Get("change.kept_messages").Int() != 1 {
		t.Errorf("%d %s", got.status, got.Raw)
	}
	for turn, want := range map[string]int{"0": 404, "3": 404, "last": 400} {
		if got := s.do("ann", "GET", run+"/turns/"+turn+"/request", nil); got.status != want {
			t.Errorf("turn %s: got %d %s, want %d", turn, got.status, got.Raw, want)
		}
	}

	download := s.send("GET", run+"/case", "")
	body, err := io.ReadAll(download.Body)
	if err != nil || !strings.Contains(string(body), "a teapot") || !strings.HasPrefix(download.Header.Get("Content-Disposition"), "attachment; filename=run_") {
		t.Errorf("%v %s %v", download.Header, body, err)
	}
	unfinished, _ := s.suspendedConversation()
	if got := s.do("ann", "GET", "/v1/runs/"+unfinished+"/case", nil); got.status != 409 {
		t.Errorf("an unfinished Run: %d %s", got.status, got.Raw)
	}
}
