package servers_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// expiringClient has a server whose grant has no user. Its issuer can reject the client's secret or JWT, and then quotes it.
type expiringClient struct {
	t       testing.TB
	issuer  *mcptest.AuthorizationServer
	server  *mcptest.Server
	entry   spec.Server
	runtime *psych.Runtime
	logs    *logBuffer
}

const (
	expiringSecret = "the-expiring-secret"
	issuersWords   = "[redacted] has expired"
)

// withExpiringClient runs a test for each grant that has no user. Calls of crm__whoami need approval.
func withExpiringClient(t *testing.T, isDurable bool, test func(*expiringClient)) {
	t.Parallel()
	for _, grant := range []spec.OAuth{
		{PreregisteredClientID: "service", ClientSecretCredential: "secret"},
		{Grant: spec.GrantJWTBearer, AssertionCredential: "secret"},
	} {
		harness.Virtual(t, func(t testing.TB) {
			c := &expiringClient{t: t, logs: newLogBuffer()}
			authority := mcptest.Authority{Clients: []mcptest.Client{{ID: "service", Secret: expiringSecret}}, Assertion: acceptAssertion}
			c.issuer, c.server = harness.Protected(t, authority, mcptest.Protection{})
			grant.Issuer = c.issuer.Issuer()
			c.entry = harness.ServerSpec(c.server)
			c.entry.OAuth = &grant
			options := psych.Options{
				Model:     harness.ByInput(),
				MCP:       &psych.MCP{Secrets: harness.Secrets{"acme": {"secret": expiringSecret}}},
				Approvals: approval.Rules{Selectors: []string{}},
				Logger:    c.logs.logger,
			}
			if isDurable {
				options.Store = harness.NewStore(t)
				options.Approvals.Always = []string{"crm__whoami"}
			}
			c.runtime = harness.Start(t, options)
			test(c)
		})
	}
}

func (c *expiringClient) expire() {
	status := 401
	code := "invalid_client"
	if c.entry.OAuth.Grant == spec.GrantJWTBearer {
		status = 400
		code = "invalid_grant"
	}
	body := `{"error":"` + code + `","error_description":"` + expiringSecret + ` has expired"}`
	c.issuer.On(mcptest.TokenEndpoint, mcptest.Status(status, "application/json", body))
	c.issuer.RevokeTokens()
}

func (c *expiringClient) repair() { c.issuer.On(mcptest.TokenEndpoint, mcptest.Ordinary()) }

// start starts a Run that calls the tools which input names. It returns the Run's ID and its state when it stops.
func (c *expiringClient) start(input string, options ...psych.StartOption) (string, *journal.State) {
	c.t.Helper()
	run, err := c.runtime.Start(c.t.Context(), harness.Acme, harness.Agent(c.t, nil, c.entry), input, options...)
	check(c.t, err)
	state := &journal.State{}
	for record := range run.Records() {
		check(c.t, state.Apply(record))
		encoded, err := json.Marshal(record)
		check(c.t, err)
		if strings.Contains(string(encoded)+c.logs.text(), expiringSecret) {
			c.t.Errorf("the secret is in the log, or in the record %s", encoded)
		}
	}
	return run.ID(), state
}

// expectError checks that an error has the given kind, and quotes the issuer.
func (c *expiringClient) expectError(got *journal.Error, want failure.Kind) {
	c.t.Helper()
	if got == nil || got.Kind != want || !strings.Contains(got.Message, issuersWords) {
		c.t.Errorf("got the error %+v, want %s", got, want)
	}
}

// expectEnd returns the last record of a Run, which must have ended in the given state.
func (c *expiringClient) expectEnd(state *journal.State, want journal.RunState) *journal.RunFinished {
	c.t.Helper()
	if state.Finished == nil || state.Finished.State != want {
		c.t.Fatalf("the Run has the end %+v and the wait %+v, want %s", state.Finished, state.Wait, want)
	}
	return state.Finished
}

func TestRejectedClient_FailsTheRunUntilItIsRepaired(t *testing.T) {
	withExpiringClient(t, true, func(c *expiringClient) {
		c.expire()
		started := time.Now()
		_, state := c.start("crm__find")
		end := c.expectEnd(state, journal.StateFailed)
		c.expectError(end.Error, failure.KindMcpServerUnreachable)
		if !end.ServerRejected || time.Since(started) > time.Second {
			c.t.Errorf("after %v, the Run has the end %+v", time.Since(started), end)
		}
		c.repair()
		time.Sleep(5 * time.Second) // the connection's backoff
		_, state = c.start("crm__find")
		c.expectEnd(state, journal.StateCompleted)
	})
}

func TestRejectedClient_FailsACallPromptly(t *testing.T) {
	withExpiringClient(t, true, func(c *expiringClient) {
		c.start("crm__find")
		c.expire()
		started := time.Now()
		got, end := callOnce(c.t, c.runtime, harness.Acme, harness.Agent(c.t, nil, c.entry), "crm__find")
		c.expectError(got.Error, failure.KindMcpServerUnreachable)
		if got.Outcome != journal.OutcomeError || end.State == "" || time.Since(started) > time.Second {
			c.t.Errorf("after %v, the call is %s and the Run has the end %+v", time.Since(started), got.Outcome, end)
		}
	})
}

func TestRejectedClient_OptionalServerIsSkipped(t *testing.T) {
	withExpiringClient(t, true, func(c *expiringClient) {
		c.entry.Optional = true
		c.expire()
		_, state := c.start("crm__find")
		c.expectEnd(state, journal.StateCompleted)
		hasCause := func(w model.Warning) bool {
			return w.Code == "server_unavailable" && strings.Contains(w.Text, issuersWords)
		}
		if !slices.ContainsFunc(state.WarningDetails, hasCause) {
			c.t.Errorf("the Run has the warnings %+v", state.WarningDetails)
		}
	})
}

func TestRejectedClient_ApprovedCallRunsAfterTheRepair(t *testing.T) {
	withExpiringClient(t, true, func(c *expiringClient) {
		id, state := c.start("crm__whoami")
		c.expire()
		go c.runtime.Serve(c.t.Context())
		check(c.t, c.runtime.Runs().Approve(c.t.Context(), id, state.Waiting()[0].CallID, "bob"))
		time.Sleep(10 * time.Second)
		c.repair()
		time.Sleep(40 * time.Second)
		records, err := c.runtime.Runs().Records(c.t.Context(), id, 0)
		check(c.t, err)
		var outcomes []journal.Outcome
		hasRetried := false
		for _, record := range records {
			switch entry := record.Entry.(type) {
			case journal.ToolCallFinished:
				outcomes = append(outcomes, entry.Outcome)
			case journal.RetryScheduled:
				hasRetried = hasRetried || strings.Contains(entry.Because, issuersWords)
			}
		}
		if !hasRetried || !slices.Equal(outcomes, []journal.Outcome{journal.OutcomeOK}) {
			c.t.Errorf("the outcomes are %v; retried: %t", outcomes, hasRetried)
		}
	})
}

func TestRejectedClient_RunWithoutAStoreAndProbeRequireAuthorization(t *testing.T) {
	withExpiringClient(t, false, func(c *expiringClient) {
		c.expire()
		_, state := c.start("crm__find")
		c.expectError(c.expectEnd(state, journal.StateFailed).Error, failure.KindAuthorizationRequired)
		_, err := harness.Probe(c.t, c.runtime, c.server, c.entry.OAuth)
		checkFailure(c.t, "probe", err, failure.KindAuthorizationRequired, issuersWords)
	})
}

func TestRejectedClient_GatewayCallRequiresAuthorization(t *testing.T) {
	withExpiringClient(t, true, func(c *expiringClient) {
		c.start("crm__find")
		c.expire()
		_, state := c.start("", psych.ByClient("test", psych.Client{Tool: "crm__find", Arguments: `{}`}))
		c.expectEnd(state, journal.StateCompleted)
		c.expectError(state.Calls[0].Finished.Error, failure.KindAuthorizationRequired)
	})
}

func TestRejectedClient_CallToAServerOnDemandRequiresAuthorization(t *testing.T) {
	withExpiringClient(t, true, func(c *expiringClient) {
		c.entry.OnDemand = true
		c.entry.Description = "The CRM"
		c.entry.Headers = map[string]spec.HeaderValue{"X-Key": {Credential: "secret"}} // what the user has connected
		c.start("crm__find")
		c.expire()
		got, end := callOnce(c.t, c.runtime, harness.Acme, harness.Agent(c.t, nil, c.entry), "crm__find")
		c.expectError(got.Error, failure.KindAuthorizationRequired)
		if end.State != journal.StateCompleted {
			c.t.Errorf("the Run has the end %+v", end)
		}
	})
}
