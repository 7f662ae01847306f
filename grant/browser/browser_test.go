package browser_test

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/grant/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

const (
	server = "https://crm.example.com/mcp"
	page   = "https://as.example.com/authorize?state=s"
)

var (
	ann   = messages.Scope{Tenant: "acme", Principal: "ann"}
	about = grant.Authorization{Scope: ann, Server: "crm", URL: server}
)

// newRedirects returns the Redirects of two processes that share a store. The process of near serves the
// browser, and the process of far owns the grant.
func newRedirects(store tokenstore.Store) (near, far *browser.Redirect) {
	const back = "https://agents.example.com/console/"
	return &browser.Redirect{Store: store, Back: back}, &browser.Redirect{Store: store, Back: back}
}

// The browser may talk to a process other than the grant's owner.
func TestFlow_WorksAcrossProcesses(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		near, far := newRedirects(memory.New())
		proof, err := near.Open(t.Context(), ann, server)
		if err != nil {
			t.Fatal(err)
		}
		reason := errors.New("the code was refused")
		go func() {
			flow, err := far.Begin(t.Context(), about)
			if err != nil {
				t.Error(err)
				return
			}
			if err := flow.Visit(t.Context(), page); err != nil {
				t.Error(err)
			}
			if back, err := flow.Callback(t.Context()); err != nil || back.Get("code") != "c" {
				t.Errorf("Callback = %v, %v", back, err)
			}
			flow.Finish(reason)
		}()
		if shown, err := near.Page(t.Context(), ann, server, proof); shown != page {
			t.Errorf("Page = %q, %v", shown, err)
		}
		if err := near.Return(t.Context(), ann, server, proof, url.Values{"state": {"s"}, "code": {"c"}}); err == nil || err.Error() != reason.Error() {
			t.Errorf("Return = %v", err)
		}
	})
}

// Consent is requested only from a user who has opened a flow, and only once per flow.
func TestBegin_RequiresOpenFlow(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		redirect, _ := newRedirects(memory.New())
		const needsLogin = "requires user authorization"
		refused := func(name string, about grant.Authorization, says string) {
			t.Helper()
			if _, err := redirect.Begin(t.Context(), about); failure.KindOf(err) != failure.KindAuthorizationRequired || !strings.Contains(err.Error(), says) {
				t.Errorf("%s: %v", name, err)
			}
		}
		open := func() {
			if _, err := redirect.Open(t.Context(), ann, server); err != nil {
				t.Fatal(err)
			}
		}
		refused("no open flow", about, needsLogin)
		open()
		refused("a colleague", grant.Authorization{Scope: messages.Scope{Tenant: "acme", Principal: "bob"}, URL: server}, needsLogin)
		refused("another server", grant.Authorization{Scope: ann, URL: server + "/other"}, needsLogin)
		refused("another address", grant.Authorization{Scope: ann, URL: server, RedirectURIs: []string{"http://127.0.0.1/callback"}}, "redirect_uris")
		flow, err := redirect.Begin(t.Context(), about)
		if err != nil {
			t.Fatal(err)
		}
		refused("a second time", about, needsLogin)
		open()
		if _, err := flow.Callback(t.Context()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Callback of the replaced flow: %v", err)
		}
		time.Sleep(11 * time.Minute)
		refused("expired flow", about, needsLogin)
	})
}
