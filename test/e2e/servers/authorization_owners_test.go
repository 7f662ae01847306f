package servers_test

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/postgres"
)

func openTokens(t testing.TB, address string) tokenstore.Store {
	t.Helper()
	store, err := postgres.Open(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	return harness.Sealed(t, store)
}

// checkSentOnce checks that each refresh token was sent once, across all processes.
func checkSentOnce(t testing.TB, as *mcptest.AuthorizationServer) (refreshes int) {
	t.Helper()
	sent := map[string]int{}
	for _, form := range forms(as, "refresh_token") {
		sent[form.Get("refresh_token")]++
		refreshes++
	}
	for token, times := range sent {
		if times != 1 {
			t.Errorf("the refresh token %s was sent %d times", token, times)
		}
	}
	if twice := as.Reused(); twice != 0 {
		t.Errorf("%d codes and refresh tokens were used twice", twice)
	}
	return refreshes
}

// Two runtimes share one grant through one database. Its tokens are first revoked, and then expire.
// Each refresh token is sent once, and every call succeeds.
func TestSharedGrant_EachRefreshTokenIsSentOnce(t *testing.T) {
	t.Parallel()
	address := postgrestest.Start(t).Database()
	for name, grant := range map[string]*spec.OAuth{"user grant": harness.UserGrant, "client grant": harness.ClientGrant} {
		t.Run(name, func(t *testing.T) {
			as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
			version, redirect := harness.OAuthAgent(t, server, grant), &harness.Consent{}
			var runtimes []*psych.Runtime
			for range 2 {
				runtimes = append(runtimes, harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: openTokens(t, address)}, Model: harness.ByInput()}))
			}
			checkCall(t, "at first", runtimes[0], version, "crm__find")
			over := make(chan struct{})
			var calling sync.WaitGroup
			var called [2]atomic.Int64
			for i, runtime := range runtimes {
				calling.Go(func() {
					for round := 0; ; round++ {
						select {
						case <-over:
							return
						default:
							checkCall(t, fmt.Sprintf("runtime %d, call %d", i, round), runtime, version, "crm__find")
							called[i].Add(1)
						}
						if t.Failed() {
							return
						}
					}
				})
			}
			kind := map[*spec.OAuth]string{harness.UserGrant: "refresh_token", harness.ClientGrant: "client_credentials"}[grant]
			// bothCall waits until each runtime has called with the current token, because a token that is
			// rejected before its first use is not renewed.
			bothCall := func() {
				before := [2]int64{called[0].Load(), called[1].Load()}
				harness.WaitFor(t, func() bool {
					return t.Failed() || called[0].Load() > before[0]+1 && called[1].Load() > before[1]+1
				})
			}
			for range 12 {
				bothCall()
				as.RevokeTokens()
			}
			bothCall()
			// Tokens become short-lived only now, so that no revocation hits a token that was just refreshed
			// in the background.
			as.Change(func(a *mcptest.Authority) { a.Lifetime = 2 * time.Second })
			as.RevokeTokens()
			bothCall()
			as.WaitFor(kind, len(forms(as, kind))+2)
			close(over)
			calling.Wait()
			refreshes := checkSentOnce(t, as)
			asked, _, _ := redirect.Told()
			if grant == harness.UserGrant && (len(asked) != 1 || refreshes < 14) {
				t.Errorf("%d consents and %d refreshes were requested", len(asked), refreshes)
			}
			t.Logf("%d and %d calls, and %d tokens", called[0].Load(), called[1].Load(), len(forms(as, kind)))
		})
	}
}

// Environment variables that configure TestOwnerSubprocess.
const (
	ownerServer = "PSYCH_OWNER_SERVER"
	ownerTokens = "PSYCH_OWNER_TOKENS"
)

// TestOwnerSubprocess is a helper process for the test below. It calls a tool in a loop and prints each
// outcome.
func TestOwnerSubprocess(t *testing.T) {
	url := os.Getenv(ownerServer)
	if url == "" {
		t.Skip("helper process")
	}
	options := psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}, TokenStore: openTokens(t, os.Getenv(ownerTokens))}, Model: harness.ByInput()}
	runtime := harness.Start(t, testhook.With(options, testhook.Settings{ExchangeTimeout: 2 * time.Second}))
	version := harness.Agent(t, nil, spec.Server{Name: "crm", URL: url, OAuth: harness.UserGrant})
	for {
		got, end := callOnce(t, runtime, harness.Acme, version, "crm__find")
		if got.Outcome == journal.OutcomeOK {
			fmt.Println("called")
		} else {
			fmt.Printf("failed: %s, %q, and the run %+v\n", got.Outcome, got.Result, end.Error)
		}
	}
}

// ownerProcess is a running TestOwnerSubprocess.
type ownerProcess struct {
	command *exec.Cmd
	lines   chan string
}

func startOwner(t *testing.T, server *mcptest.Server, address string) *ownerProcess {
	t.Helper()
	o := &ownerProcess{command: exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestOwnerSubprocess$"), lines: make(chan string, 1<<16)}
	o.command.Env = append(os.Environ(), ownerServer+"="+server.URL(), ownerTokens+"="+address)
	printed, err := o.command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	o.command.Stderr = o.command.Stdout
	if err := o.command.Start(); err != nil {
		t.Fatal(err)
	}
	go o.read(printed)
	t.Cleanup(o.kill)
	return o
}

func (o *ownerProcess) read(printed io.Reader) {
	defer close(o.lines)
	for lines := bufio.NewScanner(printed); lines.Scan(); {
		o.lines <- lines.Text()
	}
}

// kill kills the process and discards its remaining output.
func (o *ownerProcess) kill() {
	_ = o.command.Process.Kill()
	for range o.lines {
		// Drain the channel.
	}
	_ = o.command.Wait()
}

// awaitCalls waits for n more successful calls.
func (o *ownerProcess) awaitCalls(t *testing.T, label string, n int) {
	t.Helper()
	n += len(o.lines) // skip the calls that are already reported
	timeout := time.After(time.Minute)
	for n > 0 && !t.Failed() {
		select {
		case line, more := <-o.lines:
			switch {
			case line == "called":
				n--
			case !more || strings.HasPrefix(line, "failed"):
				t.Errorf("%s: %q", label, line)
			}
		case <-timeout:
			t.Errorf("%s: %d calls are missing", label, n)
			return
		}
	}
}

// Two processes share one grant, and one is killed at random times, mostly during a refresh. No refresh token
// is sent twice, and the other process continues. It requests consent if the token was lost with the killed
// process.
func TestSharedGrant_KilledOwnerFailsNoCallOfTheOther(t *testing.T) {
	testenv.Heavy(t, "generates cases that a seed cannot repeat")
	t.Parallel()
	address := postgrestest.Start(t).Database()
	as, server := harness.Protected(t, mcptest.Authority{Lifetime: 2 * time.Second}, mcptest.Protection{})
	random := rand.New(rand.NewPCG(harness.Seed(t), 0))
	first := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}, TokenStore: openTokens(t, address)}, Model: harness.ByInput()})
	checkCall(t, "at first", first, harness.OAuthAgent(t, server, harness.UserGrant), "crm__find")
	as.On("refresh_token", mcptest.Delay(30*time.Millisecond))
	pair := []*ownerProcess{startOwner(t, server, address), startOwner(t, server, address)}
	const kills = 8
	for round := range kills {
		for i, one := range pair {
			one.awaitCalls(t, fmt.Sprintf("process %d before kill %d", i, round), 3+random.IntN(20))
		}
		if round%4 != 3 {
			before := len(forms(as, "refresh_token"))
			as.RevokeTokens()
			as.WaitFor("refresh_token", before+1)
		}
		time.Sleep(time.Duration(random.IntN(60)) * time.Millisecond) // real time, so that the kill hits the process at any point in an exchange
		victim := random.IntN(2)
		pair[victim].kill()
		pair[1-victim].awaitCalls(t, fmt.Sprintf("the one that is left after kill %d", round), 20)
		pair[victim] = startOwner(t, server, address)
	}
	for i, one := range pair {
		one.awaitCalls(t, fmt.Sprintf("process %d at the end", i), 5)
	}
	for _, one := range pair {
		one.kill()
	}
	refreshes, consents := checkSentOnce(t, as), len(forms(as, "authorization_code"))
	if consents > kills+1 {
		t.Errorf("%d consents were requested", consents)
	}
	t.Logf("%d refreshes and %d consents for %d kills", refreshes, consents, kills)
}
