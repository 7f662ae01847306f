package console_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/console"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/oidcprovider"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// newAssistant returns a fixture with the agent "assistant", which has the shop, and the CRM on demand. The sub-agent of
// "manager" has them too.
func newAssistant(t *testing.T) *fixture {
	t.Helper()
	s := newFixture(t)
	servers := []spec.Server{
		{Name: "shop", URL: s.shop.URL()},
		{Name: "crm", URL: s.crm.URL(), OnDemand: true, OAuth: &spec.OAuth{Grant: spec.GrantAuthorizationCode}},
	}
	gpt := spec.Model{Model: "gpt-5"}
	helper := spec.Agent{Name: "crm_agent", Description: "Finds contacts.", Spec: &spec.Spec{Model: gpt, MCPServers: servers}}
	s.publish(spec.Spec{Name: "assistant", MCPServers: servers})
	s.publish(spec.Spec{Name: "manager", Agents: []spec.Agent{helper}})
	return s
}

func playConnecting(t *testing.T, page *drive.Page, name string) {
	t.Helper()
	scenario(t, page, "connecting.js", name, object{"screenshots": *screenshots}, nil)
	checkAccessible(t, page)
}

func TestConnect_ResumesOnlyThePressedCardsChat(t *testing.T) {
	s := newAssistant(t)
	page := s.signIn("ann", drive.Look{})
	playConnecting(t, page, "connectInSecondChat")
	s.checkCalled("contacts", `{"chat":2}`)
	playConnecting(t, page, "pressFirstCard")
	s.checkCalled("contacts", `{"chat":1}`, `{"chat":2}`)
}

func TestConnections_ResumeOnlyTheOpenChat(t *testing.T) {
	s := newAssistant(t)
	playConnecting(t, s.signIn("ann", drive.Look{}), "connectInDialog")
	s.checkCalled("contacts", `{"chat":2}`)
}

func TestConnect_ExplainsACancelledLogin(t *testing.T) {
	s := newAssistant(t)
	s.authority.Change(func(a *mcptest.Authority) { a.Callback = mcptest.Deny("access_denied", "") })
	playConnecting(t, s.signIn("ann", drive.Look{}), "cancelLogin")
}

func TestChat_MessageEndsARequestToConnect(t *testing.T) {
	s := newAssistant(t)
	playConnecting(t, s.signIn("ann", drive.Look{}), "writeInstead")
	s.checkCalled("find")
}

func TestNotification_CoversNoControl(t *testing.T) {
	playConnecting(t, newAssistant(t).signIn("ada", drive.Look{}), "notifyOnEachPage")
}

func TestWaitingPage_ConnectsASubAgentsServer(t *testing.T) {
	s := newAssistant(t)
	id := s.start("ann", "manager", `crm_agent {"task":"connect_server {\"server\":\"crm\"}"}`)
	page := s.browser.Open(t, drive.Look{Width: 375})
	scenario(t, page, "connecting.js", "followLink", object{"link": s.url + "#/waiting/" + id, "screenshots": *screenshots}, nil)
	checkAccessible(t, page)
}

func TestWaitingPage_IsReachedThroughSSO(t *testing.T) {
	browser := useBrowser(t)
	provider := oidcprovider.Start(t, time.Hour)
	address := testenv.LoopbackAddress(t)
	url := "http://" + address + console.Path
	serveWithSSO(t, address, fmt.Sprintf("{issuer: %q, audiences: ['urn:psych'], client_id: %q, scopes: [read], approver: approver, "+
		"console: {parameters: {resource: 'urn:psych', prompt: consent}}}", provider.Origin(), provider.RegisterPage(url)))
	var link string
	scenario(t, browser.Open(t, drive.Look{}), "connecting.js", "startWithSSO", object{"url": url}, &link)
	scenario(t, browser.Open(t, drive.Look{}), "connecting.js", "followLinkWithSSO", object{"link": link}, nil)
}

func TestChat_SaysWhichServerItWaitsFor(t *testing.T) {
	s := newFixture(t)
	s.shop.On("tools/list", mcptest.Status(http.StatusTooManyRequests, "text/plain", "monthly quota exceeded"))
	playConnecting(t, s.signIn("ann", drive.Look{}), "waitForServer")
}
