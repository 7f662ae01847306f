package servers_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/spec"
)

var localServer = spec.Server{Launcher: "local"}

// withLauncher adds the launcher of localServer to options. acme may start at most limit processes.
func withLauncher(options psych.Options, config launcher.Config, limit int) psych.Options {
	options.Launchers = map[string]launcher.Config{"local": config}
	options.Tenants = map[string]psych.Tenant{"acme": {Launchers: []string{"local"}, MaxProcesses: limit}}
	return options
}

func startWithProcesses(t *testing.T, limit int) chatUser {
	testenv.Heavy(t, "waits until a process has been idle for 30 seconds")
	t.Parallel()
	return startChatUser(t, processOptions(t, harness.NewStore(t), limit), localServer)
}

// processOptions returns the options of a runtime whose localServer is that of package stdiotest. Its tool echo is held.
func processOptions(t *testing.T, store journal.Store, limit int) psych.Options {
	config := stdiotest.Launcher(t, "")
	config.Env = nil
	return withLauncher(sessionOptions(store, "s__echo"), config, limit)
}

// heldLook is a script that reports its process, waits for an approval, and reports its process again.
var heldLook = harness.Steps("s__id {}", `s__echo {"q":"-"}`, "s__id {}")

func TestMaxProcesses_TakesProcessOfFinishedConversation(t *testing.T) {
	u := startWithProcesses(t, 2)
	waiting := u.held(u.send("", heldLook)) // its process has been unused for the longest
	_, kept := u.firstResult(waiting)
	finished := u.send("", lookScript)
	stopped := u.answer(finished)

	u.answer(u.send("", lookScript))
	sameSession(t, "the waiting Run", u.approve(waiting), kept+"\n-\n"+kept)
	newSession(t, "the finished conversation", u.answer(u.send(finished, lookScript)), stopped, kept)
}

// A listing outside a Run starts the shared process. It is on the same connection as the conversation's.
func TestMaxProcesses_TakesOwnSharedProcess(t *testing.T) {
	u := startWithProcesses(t, 1)
	_, err := u.runtime.Probe(t.Context(), ann, psych.ProbeTarget{URL: "stdio:local"})
	testfail.On(t, err)
	u.answer(u.send("", lookScript))
}

// The third branch is an unfinished Run of the conversation, but must not hold the process that it waits for.
func TestMaxProcesses_TakesProcessOfFinishedBranch(t *testing.T) {
	u := startWithProcesses(t, 2)
	first := u.send("", lookScript)
	kept := u.answer(first)
	waiting := u.held(u.follow(first, heldLook))
	second := newSession(t, "the second branch", u.answer(u.follow(first, lookScript)), kept)
	newSession(t, "the third branch", u.answer(u.follow(first, lookScript)), kept, second)
	sameSession(t, "the first branch", u.approve(waiting), kept+"\n-\n"+kept)
}
