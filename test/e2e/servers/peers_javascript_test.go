package servers_test

import (
	"os"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

func TestJavaScriptAgent_AsksAndIsCancelled(t *testing.T) {
	t.Parallel()
	for _, script := range []string{"agent.mjs", "legacyagent.mjs"} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			callJavaScriptAgent(t, script)
		})
	}
}

func callJavaScriptAgent(t *testing.T, script string) {
	files := os.DirFS("testdata/js")
	directory := npm.Install(t, "a2a-agent", files)
	server := npm.Serve(t, directory, npm.Scripts(t, directory, files)+"/"+script)
	runtime := harness.Start(t, peerOptions(harness.NewStore(t)))
	for i, path := range []string{"/rpc", "/rest"} {
		peer := spec.Peer{Name: "js", URL: server.Origin() + path}
		expect(t, peerStart(t, runtime, peer, "echo"), journal.OutcomeOK, "echo")
		expect(t, peerAnswer(t, runtime, peerStart(t, runtime, peer, "ask"), "Which year?", `{"answer":"1969"}`), journal.OutcomeOK, "Thanks for: 1969")
		expect(t, peerAnswer(t, runtime, peerStart(t, runtime, peer, "login"), "Log in.", `{}`), journal.OutcomeOK, "the authorization is complete")
		slow := peerStart(t, runtime, peer, "slow")
		peerFirst[journal.TaskStarted](t, slow)
		slow.Cancel()
		expect(t, slow, journal.OutcomeUnknown, "")
		harness.WaitFor(t, func() bool { return server.Printed("cancelled") == i+1 })
	}
}
