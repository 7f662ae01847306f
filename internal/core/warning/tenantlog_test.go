package warning

import (
	"fmt"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestLogForTenant_LimitsEachTenantAndTheTotal(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		reporter := NewReporter(zap.New(core))
		for i := range 100 {
			reporter.LogForTenant("acme", fmt.Sprint("server", i/2), "down")
		}
		if logs.Len() != maxLinesOfTenant {
			t.Errorf("one tenant has %d lines", logs.Len())
		}
		for i := range 100 {
			reporter.LogForTenant(fmt.Sprint("tenant", i), "server0", "down")
		}
		if written := len(logs.TakeAll()); written != maxTenantLines || len(reporter.tenantLines.written) != written {
			t.Errorf("all tenants have %d lines", written)
		}

		time.Sleep(logInterval)
		reporter.LogForTenant("acme", "server0", "down")
		reporter.LogForTenant("acme", "server0", "down")
		want := zap.Int("suppressed", 100-(maxTenantLines-maxLinesOfTenant))
		if logs.Len() != 1 || logs.FilterField(want).Len() != 1 {
			t.Errorf("a minute later, the lines are %v", logs.All())
		}
	})
}
