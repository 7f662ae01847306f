package telemetry_test

import (
	"regexp"
	"syscall"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/telemetry"
)

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestMetrics_ShowAFailingAuditFeed(t *testing.T) {
	p := newProcess(t, database(t), telemetry.Options{}, callingModel(t), func(o *psych.Options) { o.Audit = fullDisk{} })
	if _, err := p.Admit(t.Context(), testScope, agent(t, nil), "Hi."); err != nil {
		t.Fatal(err)
	}
	harness.WaitFor(t, func() bool {
		checks := p.Checks(t.Context())
		return checks[len(checks)-1].Why != ""
	})
	text := p.metrics()
	for _, line := range []string{"psych_audit_feed_failing 1", `psych_audit_feed_waiting_bytes [1-9]\d+`, "psych_audit_feed_lost_lines_total 0"} {
		if !regexp.MustCompile("(?m)^" + line + "$").MatchString(text) {
			t.Errorf("the metrics lack %s", line)
		}
	}
}
