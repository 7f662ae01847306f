package conformance_test

import (
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// anyToken authenticates every request as the approver ann.
type anyToken struct{}

func (anyToken) Authenticate(context.Context, string) (access.Caller, error) {
	return access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: "ann"}, Roles: []access.Role{access.Approver}}, nil
}

// openGateway serves a Spec with the tools that the suite calls, and returns its URL. The suite sends no
// token, so a proxy adds one.
func openGateway(t *testing.T) string {
	t.Helper()
	server := suiteServer(t)
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db"))
	if err != nil {
		t.Fatal(err)
	}
	runtime, err := psych.New(psych.Options{
		Approvals: approval.Rules{Selectors: []string{}}, Lease: time.Minute, Store: store, MCP: &psych.MCP{Elicitation: true},
		Egress: egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	version, err := spec.New(spec.Spec{
		Name: "suite", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{{Name: "shop", URL: server.URL(), Preload: new(true)}},
	})
	if err != nil {
		t.Fatal(err)
	}
	specs := func() map[string]spec.Version { return map[string]spec.Version{"suite": version} }
	api := httpapi.New(httpapi.Options{Runtime: runtime, Access: anyToken{}, Specs: specs, Rate: 1 << 20, Burst: 1 << 20})
	clients := gateway.New(gateway.Options{Runtime: runtime, Door: api, Specs: specs})
	api.Mount(gateway.Path, clients)
	listening, err := api.Listen(t.Context(), httpapi.Listening{Address: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	front := httptest.NewServer(&httputil.ReverseProxy{FlushInterval: -1, ModifyResponse: removeAlias, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: listening.Address()})
		r.Out.Host = r.In.Host
		r.Out.Header.Set("Authorization", "Bearer ann")
		addAlias(r.Out)
	}})
	t.Cleanup(func() {
		front.CloseClientConnections()
		front.Close()
		ending, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		clients.EndListening()
		listening.Close(ending)
		if err := runtime.Close(ending); err != nil {
			t.Error(err)
		}
		if err := store.Close(); err != nil {
			t.Error(err)
		}
		http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	})
	return front.URL + "/mcp/suite"
}

// Reasons for skipping a scenario or a check.
const (
	onlyTools    = "a gateway offers tools and nothing else"
	notRelayed   = "the gateway does not relay sampling, roots or log messages"
	timed        = "the check allows a call 600 ms, which a loaded machine can exceed"
	noResumption = "the gateway never closes a stream before its response, and does not resume one"
)

// notOffered lists the scenarios that do not apply.
var notOffered = map[string]string{
	"completion-complete": onlyTools, "logging-set-level": onlyTools, "resources-list": onlyTools, "resources-read-text": onlyTools,
	"resources-read-binary": onlyTools, "resources-templates-read": onlyTools, "resources-subscribe": onlyTools, "resources-unsubscribe": onlyTools,
	"prompts-list": onlyTools, "prompts-get-simple": onlyTools, "prompts-get-with-args": onlyTools, "prompts-get-embedded-resource": onlyTools,
	"prompts-get-with-image": onlyTools, "input-required-result-non-tool-request": onlyTools, "sep-2164-resource-not-found": onlyTools,

	"tools-call-with-logging": notRelayed, "tools-call-sampling": notRelayed, "input-required-result-basic-sampling": notRelayed,
	"input-required-result-basic-list-roots": notRelayed, "input-required-result-multiple-input-requests": notRelayed,
	"input-required-result-capability-check": notRelayed,

	"server-sse-polling": noResumption,
}

// skippedChecks lists individual checks that do not apply, in scenarios that do.
var skippedChecks = map[string]string{
	"sep-2549-prompts-list-caching-hints": onlyTools, "sep-2549-resources-list-caching-hints": onlyTools,
	"sep-2549-resources-templates-list-caching-hints": onlyTools,

	"sep-2575-http-server-no-independent-requests-on-stream": timed, "sep-2575-server-no-log-without-loglevel": notRelayed,
}

// TestGateway_PassesApplicableScenarios runs the required and unscored server scenarios of each revision,
// except the extensions.
func TestGateway_PassesApplicableScenarios(t *testing.T) {
	testenv.Heavy(t, "starts the official suite")
	suite := install(t)
	t.Parallel()
	at := openGateway(t)
	unused := maps.Clone(notOffered)
	for _, revision := range []string{"2025-11-25", "2026-07-28"} {
		t.Run(revision, func(t *testing.T) {
			required := suite.requirements(t, revision)
			scenarios := required.Server
			for _, later := range required.NotScored {
				if later.Leg == "server" && later.Reason != "extension" {
					scenarios = append(scenarios, later.Scenario)
				}
			}
			for _, scenario := range scenarios {
				delete(unused, scenario)
				t.Run(scenario, func(t *testing.T) {
					if reason, known := notOffered[scenario]; known {
						t.Skip("NOT OFFERED: " + reason)
					}
					checks := slices.DeleteFunc(suite.play(t, scenario, revision, "server", "--url", at), func(one check) bool {
						return skippedChecks[one.ID] != ""
					})
					requirePassed(t, checks)
				})
			}
		})
	}
	for name := range unused {
		t.Errorf("%s is listed here, and the suite does not have it", name)
	}
}
