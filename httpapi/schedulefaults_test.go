package httpapi_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestSchedules_OutlastADamagedTokensFile(t *testing.T) {
	const entry = "- {sha256: %q, tenant: acme, principal: ann, roles: [%s]}\n"
	token, digest := access.New()
	_, otherDigest := access.New()
	other := fmt.Sprintf(entry, otherDigest, "")
	valid := other + fmt.Sprintf(entry, digest, "approver")
	for name, c := range map[string]struct{ content, during, after string }{
		"zero bytes":            {"", "active starting", "active completed"},
		"a mistyped role":       {other + fmt.Sprintf(entry, digest, "aprover"), "active starting", "active completed"},
		"an empty list":         {"[]", "paused skipped", "paused skipped"},
		"removed beside a typo": {other + "- {sha256: x}\n", "paused skipped", "paused skipped"},
	} {
		t.Run(name, func(t *testing.T) {
			nettest.Virtual(t, func(t testing.TB) {
				path := filepath.Join(t.TempDir(), "tokens.yaml")
				write := func(content string) {
					if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
						t.Fatal(err)
					}
				}
				write(valid)
				sso := struct{ access.Authenticator }{callers}
				s := newFixture(t, func(o *httpapi.Options) { o.Access = access.Chain{access.NewTokens(path), sso} })
				schedule := s.schedule(token.Reveal(), nil)
				time.Sleep(58 * time.Second)
				write(c.content)
				time.Sleep(8 * time.Second)
				s.expectSchedule(schedule, c.during)
				if got := s.do(token.Reveal(), "GET", "/v1/caller", nil); got.status != http.StatusUnauthorized {
					t.Errorf("the token gets %d %s", got.status, got.Raw)
				}
				s.schedule("bob", nil) // his token does not depend on the file
				write(valid)
				time.Sleep(15 * time.Second)
				s.expectSchedule(schedule, c.after)
			})
		})
	}
}

func TestSchedules_DoNotWarnBehindAWorkingRun(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t)
		release := make(chan struct{})
		defer close(release)
		s.server.On(mcptest.CallOf("find"), mcptest.Until(release))
		schedule := s.schedule("ann", object{"input": "find", "overlap": "skip"})
		time.Sleep(55 * time.Second)
		s.do("ann", "POST", schedule+"/run", nil)
		time.Sleep(10 * time.Second)
		if got := s.expectSchedule(schedule, "active skipped running"); got.Get("recent.0.warning_codes").Exists() {
			t.Errorf("got %s", got.Raw)
		}
	})
}
