package servers_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/spec"
)

// eachBinding runs a test in parallel against an agent for each A2A binding, with a durable runtime.
func eachBinding(t *testing.T, test func(*testing.T, *agent, *psych.Runtime)) {
	t.Parallel()
	for _, binding := range bindings {
		t.Run(string(binding), func(t *testing.T) {
			t.Parallel()
			test(t, newAgent(t, binding), harness.Start(t, peerOptions(harness.NewStore(t))))
		})
	}
}

func TestPeer_IsOfferedAsWriteTool(t *testing.T) {
	eachBinding(t, func(t *testing.T, a *agent, runtime *psych.Runtime) {
		tools, err := runtime.Tools(t.Context(), harness.Acme, withPeers(t, a.Peer))
		check(t, err)
		if text := tools.Definitions["research__ask"].Description; !strings.HasSuffix(text, "\nResearcher: Finds facts.\n- Citations: Lists sources.") {
			t.Errorf("the description is %q", text)
		}
		run := peerStart(t, runtime, a.Peer, "echo hello")
		if expect(t, run, journal.OutcomeOK, "echo hello"); peerFirst[journal.ToolCallStarted](t, run).Class != "write" {
			t.Error("the class is not write")
		}
	})
}

func TestTask_IsDurableWait(t *testing.T) {
	eachBinding(t, func(t *testing.T, a *agent, runtime *psych.Runtime) {
		run := peerStart(t, runtime, a.Peer, "slow")
		if wait := peerFirst[journal.RetryScheduled](t, run); wait.Dependency != journal.DependencyTask || wait.Name != "research" {
			t.Errorf("the wait is %+v", wait)
		}
		a.release()
		if got := expect(t, run, journal.OutcomeOK, ""); got.Result != "the report\n"+contextNote(a.seen("context ")[0]) {
			t.Errorf("the result is %q", got.Result)
		}
		a.expectMessages(t, "slow")
	})
}

func TestTask_ReportsFailureAndFiles(t *testing.T) {
	eachBinding(t, func(t *testing.T, a *agent, runtime *psych.Runtime) {
		failing, files := peerStart(t, runtime, a.Peer, "fail"), peerStart(t, runtime, a.Peer, "files")
		expect(t, failing, journal.OutcomeError, "The disk is full.")
		got := expect(t, files, journal.OutcomeOK, "{\"total\":3}\n[image, image/png, 8 bytes]\n[link to a resource, application/pdf, https://example.com/r.pdf]\nSee the files.")
		if string(got.Structured) != `{"total":3}` || len(got.Parts) != 5 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestTask_CancelledWithRun(t *testing.T) {
	eachBinding(t, func(t *testing.T, a *agent, runtime *psych.Runtime) {
		working := peerStart(t, runtime, a.Peer, "slow")
		peerFirst[journal.TaskStarted](t, working)
		working.Cancel()
		if expect(t, working, journal.OutcomeUnknown, ""); len(a.seen("cancel")) != 1 {
			t.Fatal("the working task was not cancelled")
		}
		asking := peerStart(t, runtime, a.Peer, "ask")
		question(t, asking)
		check(t, runtime.Runs().Cancel(t.Context(), asking.ID(), "ann"))
		if expect(t, peerResume(t, runtime, asking.ID()), journal.OutcomeUnknown, ""); len(a.seen("cancel")) != 2 {
			t.Error("the task of the suspended Run was not cancelled")
		}
	})
}

func TestQuestion_IsAnsweredByUser(t *testing.T) {
	eachBinding(t, func(t *testing.T, a *agent, runtime *psych.Runtime) {
		run := peerAnswer(t, runtime, peerStart(t, runtime, a.Peer, "ask"), "Which year?", `{"answer":"again"}`)
		expect(t, peerAnswer(t, runtime, run, "Which year?", `{"answer":"1969"}`), journal.OutcomeOK, "Thanks for: 1969")
		a.expectMessages(t, "ask", "again", "1969")
	})
}

func TestQuestion_ForAuthorizationTakesNoSecret(t *testing.T) {
	t.Parallel()
	a, runtime := newAgent(t, a2a.TransportProtocolJSONRPC), harness.Start(t, peerOptions(harness.NewStore(t)))
	run := peerStart(t, runtime, a.Peer, "login")
	if _, request := question(t, run); len(request.Fields) != 0 {
		t.Errorf("the form has the fields %+v", request.Fields)
	}
	run = peerAnswer(t, runtime, run, "https://example.com/login", `{}`)
	sent := len(a.seen("request"))
	harness.WaitFor(t, func() bool { return len(a.seen("request")) > sent+1 }) // a2a-go rejects a message while its executor waits
	a.release()
	expect(t, run, journal.OutcomeOK, "Logged in.")
}

func TestQuestion_WithoutAnswerCancelsTask(t *testing.T) {
	t.Parallel()
	a, runtime := newAgent(t, a2a.TransportProtocolJSONRPC), harness.Start(t, peerOptions(harness.NewStore(t)))
	inMemory, declined := peerStart(t, harness.Start(t, peerOptions(nil)), a.Peer, "ask"), peerStart(t, runtime, a.Peer, "ask")
	wait, _ := question(t, declined)
	check(t, runtime.Runs().Decline(t.Context(), declined.ID(), wait.CallID, "ann"))
	expect(t, peerResume(t, runtime, declined.ID()), journal.OutcomeError, "the user declined")
	expect(t, inMemory, journal.OutcomeError, "The agent asked: Which year?")
	if a.expectMessages(t, "ask", "ask"); len(a.seen("cancel")) != 2 {
		t.Error("the tasks were not cancelled")
	}
}

func bodyOf(r *http.Request) string {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return string(body)
}

func peerRuntimeIn(t *testing.T, directory string) *psych.Runtime {
	store, err := sqlite.Open(t.Context(), filepath.Join(directory, "journal.db"))
	check(t, err)
	t.Cleanup(func() { _ = store.Close() })
	o := peerOptions(store)
	o.Lease = 8 * time.Second
	return harness.Start(t, o)
}

func TestPeerTask_SurvivesKill(t *testing.T) {
	if url := os.Getenv("PEER_URL"); url != "" { // the process that is killed
		run := peerStart(t, peerRuntimeIn(t, os.Getenv("PEER_STORE")), spec.Peer{Name: "research", URL: url}, "slow")
		peerFirst[journal.TaskStarted](t, run)
		fmt.Println(run.ID())
		harness.Follow(t, run)
		return
	}
	t.Parallel()
	var outage atomic.Bool // fails one poll
	a, directory := newAgent(t, a2a.TransportProtocolJSONRPC, func(w http.ResponseWriter, r *http.Request) bool {
		failing := strings.Contains(bodyOf(r), "GetTask") && outage.Swap(false)
		if failing {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return failing
	}), t.TempDir()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "PEER_URL="+a.URL, "PEER_STORE="+directory)
	output, err := child.StdoutPipe()
	check(t, err)
	check(t, child.Start())
	id, err := bufio.NewReader(output).ReadString('\n')
	check(t, err)
	check(t, child.Process.Kill())
	_ = child.Wait()

	outage.Store(true)
	a.release()
	expect(t, peerResume(t, peerRuntimeIn(t, directory), strings.TrimSpace(id)), journal.OutcomeOK, "the report")
	if a.expectMessages(t, "slow"); len(a.seen("cancel")) != 0 {
		t.Error("the task was cancelled")
	}
}
