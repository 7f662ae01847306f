package conformance_test

import (
	"os"
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// asClient is the environment variable that makes the test binary run as the client under test.
const asClient = "PSYCH_CONFORMANCE_CLIENT"

func TestMain(m *testing.M) {
	if os.Getenv(asClient) != "" {
		os.Exit(client(os.Args[len(os.Args)-1]))
	}
	os.Exit(m.Run())
}

// extensions are the suite's optional scenarios. The test fails if the suite has others.
var extensions = []string{
	"auth/client-credentials-basic", "auth/client-credentials-jwt", "auth/dpop", "auth/dpop-nonce",
	"auth/enterprise-managed-authorization", "auth/wif-jwt-bearer",
}

// legacyScenarios belong to revision 2025-03-26, for which the suite no longer has a list. Servers of that
// revision publish no resource metadata.
var legacyScenarios = []string{"auth/2025-03-26-oauth-metadata-backcompat", "auth/2025-03-26-oauth-endpoint-fallback"}

// unvalidated lists the scenarios in which the suite does not validate messages against the schema. The same
// is true of all OAuth scenarios. The test fails if the suite changes this.
var unvalidated = []string{
	"elicitation-sep1034-client-defaults", "http-custom-headers", "http-invalid-tool-headers", "http-standard-headers", "initialize",
	"json-schema-ref-no-deref", "request-metadata", "sep-2322-client-request-state", "sse-retry",
}

// timingCheck is the only check that times the client. It is retried, because the machine may be busy.
const (
	timingCheck = "client-sse-retry-timing"
	attempts    = 5
)

// TestRequiredScenarios runs the client scenarios that each revision requires, the unscored ones
// added later, and the extensions.
func TestRequiredScenarios(t *testing.T) {
	testenv.Heavy(t, "starts the official suite")
	suite := install(t)
	t.Parallel()
	for _, revision := range []string{"2025-11-25", "2026-07-28"} {
		t.Run(revision, func(t *testing.T) {
			required := suite.requirements(t, revision)
			scenarios := required.Client
			for _, later := range required.NotScored {
				switch {
				case later.Leg != "client":
				case later.Reason == "added-after-release", slices.Contains(extensions, later.Scenario):
					scenarios = append(scenarios, later.Scenario)
				default:
					t.Errorf("the suite has %s (%s), which is not run", later.Scenario, later.Reason)
				}
			}
			for _, name := range extensions {
				if !slices.Contains(scenarios, name) {
					t.Errorf("%s is listed here, and the suite does not have it", name)
				}
			}
			for _, scenario := range scenarios {
				t.Run(scenario, func(t *testing.T) {
					if scenario != "sse-retry" { // it measures time
						t.Parallel()
					}
					suite.verify(t, scenario, revision)
				})
			}
		})
	}
	for _, scenario := range legacyScenarios {
		t.Run(scenario, func(t *testing.T) { suite.verify(t, scenario, "2025-03-26") })
	}
}

// verify runs a scenario and fails the test if any check fails.
func (s suite) verify(t *testing.T, scenario, revision string) {
	checks := s.run(t, scenario, revision)
	for again := 1; again < attempts && isLate(checks); again++ {
		checks = s.run(t, scenario, revision)
	}
	verifyClient(t, scenario, checks)
}

// isLate reports whether timingCheck is the only failed check.
func isLate(checks []check) bool {
	late := false
	for _, one := range checks {
		if one.failed() && one.ID != timingCheck {
			return false
		}
		late = late || one.failed()
	}
	return late
}

// requirePassed fails the test if a check failed or none succeeded.
func requirePassed(t *testing.T, checks []check) {
	for _, one := range checks {
		t.Logf("%-8s %s %s %s", one.Status, one.ID, one.Name, one.ErrorMessage)
		if one.failed() {
			t.Errorf("%s: %s", one.Name, one.ErrorMessage)
		}
	}
	if succeeded(checks, "") == 0 {
		t.Error("the suite checked nothing")
	}
}

func verifyClient(t *testing.T, scenario string, checks []check) {
	requirePassed(t, checks)
	if validated := succeeded(checks, "wire-schema-valid") == 1; validated == (isAuthorization(scenario) || slices.Contains(unvalidated, scenario)) {
		t.Errorf("the suite validated the messages against the schema: %v", validated)
	}
}
