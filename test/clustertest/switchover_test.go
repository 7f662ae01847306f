//go:build linux

package clustertest

import (
	"net/http"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// apiSettings makes the nodes serve the API on apiPort, for stored tokens.
const (
	apiPort     = 8080
	apiSettings = `http: {listen: ":8080", behind_proxy: true, tokens: tokens.yaml}` + "\n"
	apiTokens   = "[]\n"
)

// testSwitchover promotes a standby under load, while the old primary stays up with its sessions. It has its own cluster,
// because the other faults need connections that go directly to the database.
func testSwitchover(t *testing.T) {
	s := newClusterOn(t, testenv.RuntimeBinary(t), true)
	standby, client := s.database.Standby(), s.load.runtime.Admin()
	_, token, err := client.CreateToken(t.Context(), "t00", admin.Token{Name: "leaked", Principal: "ann"})
	if err != nil {
		t.Fatal(err)
	}
	awaitStatus := func(what string, want int) {
		for _, one := range s.nodes {
			await(t, one.name+" "+what, func() bool { return one.apiStatus(token.Reveal()) == want })
		}
	}
	awaitStatus("accepts the token", http.StatusOK)
	s.underLoad(func() {
		s.note("switchover")
		s.endpoint.Point(standby.SwitchOver())
		if err := client.RevokeToken(t.Context(), "t00", "leaked", ""); err != nil {
			t.Fatal(err)
		}
		awaitStatus("rejects the token", http.StatusUnauthorized)
		s.note("all nodes reject the token")
		await(t, "the old server has no sessions", func() bool {
			return s.database.Count("postgres", `SELECT count(*) FROM pg_stat_activity WHERE application_name = 'psych'`) == 0
		})
		s.awaitReady(s.nodes...)
		s.note("all nodes are ready")
		s.sleep(5 * time.Second)
	})
	s.report()
	for _, one := range s.nodes { // the standby stops before the nodes would
		one.kill()
	}
	if err := s.load.runtime.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

// apiStatus returns the status of a request with the token, or 0 if the node does not respond.
func (n *node) apiStatus(token string) int {
	request, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, "http://"+hostPort(n.address, apiPort)+"/v1/runs", nil)
	if err != nil {
		n.t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := n.control.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}
