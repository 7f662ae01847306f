package compat_test

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	version "github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// watch opens a Run's event stream. The result reads up to an event type and returns the text so far.
func (p *process) watch(id string) func(until string) string {
	ctx, cancel := context.WithTimeout(p.t.Context(), 3*time.Minute)
	p.t.Cleanup(cancel)
	request, err := http.NewRequestWithContext(ctx, "GET", "http://"+p.address+"/v1/runs/"+id+"/events", nil)
	check(p.t, err)
	request.Header.Set("Authorization", "Bearer "+p.token)
	response, err := http.DefaultClient.Do(request)
	check(p.t, err)
	lines, text := bufio.NewScanner(response.Body), ""
	return func(until string) string {
		p.t.Helper()
		for lines.Scan() {
			event := gjson.Parse(strings.TrimPrefix(lines.Text(), "data: "))
			kind := event.Get("type").Str
			switch kind {
			case "text_delta":
				text += event.Get("text").Str
			case "text_reset":
				text = ""
			}
			if kind == until {
				return text
			}
		}
		p.t.Fatalf("the stream ended before %s: %v", until, lines.Err())
		return ""
	}
}

func TestEvents_CrossNodesBesideTheRelease(t *testing.T) {
	t.Parallel()
	released, binary := testenv.ReleasedBinary(t, testenv.LastRelease), testenv.RuntimeBinary(t)
	server := postgrestest.Start(t)
	db := &database{t: t, url: server.Database(), server: server}
	ca := linktest.NewCA(t)
	peers := startPeers(t, "127.0.0.1:0", "access-token")
	join := func(binary, name, host string) *process {
		authority, certificate, key := ca.Files(t, name, host)
		return serve(t, binary, db, peers, fmt.Sprintf("cluster: {node: %s, listen: %q, tls: {ca: %q, certificate: %q, key: %q}}",
			name, testenv.ReservePort(t, host), authority, certificate, key))
	}
	respond := func(response mcptest.ModelAnswer) {
		peers.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return response })
	}
	const unfinished, final = "This response never ends.", "A second node responds in full."
	respond(mcptest.Say(unfinished).IdlesAfter(2))
	// The release comes first, because it cannot start on a migrated store.
	old := join(released, "old", "127.0.0.21")
	owner := join(binary, "owner", "127.0.0.22")
	owner.authorize()
	// Either node may claim a new Run. The remaining nodes join once the new node has one.
	store := db.open()
	var id string
	harness.WaitUntil(t, "a Run on the new node", func() bool {
		id = owner.start("hello")
		owner.watch(id)("text_delta")
		runs, err := store.Runs(t.Context(), journal.Query{RunID: id, Limit: 1})
		check(t, err)
		if strings.Contains(runs[0].Owner, version.Tag) {
			return true
		}
		owner.post("runs/"+id+"/cancel", "{}")
		return false
	})

	streams := []func(string) string{join(binary, "b", "127.0.0.23").watch(id), join(binary, "c", "127.0.0.24").watch(id)}
	// The released binary receives live text too.
	if text := old.watch(id)("text_delta"); !strings.HasPrefix(unfinished, text) {
		t.Errorf("live text on the release: %q", text)
	}
	for _, read := range streams {
		if text := read("text_delta"); !strings.HasPrefix(unfinished, text) {
			t.Errorf("live text from another node: %q", text)
		}
	}
	respond(mcptest.Say(final))
	owner.kill()
	for _, read := range streams {
		if text := read("run_finished"); text != final {
			t.Errorf("text after the change of owner: %q", text)
		}
	}
}
