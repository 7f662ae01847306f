package telemetry_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/telemetry"
)

type unsweepableStore struct{ *sqlite.Store }

func (unsweepableStore) RunTenants(context.Context, string, int) ([]string, error) {
	return nil, errors.New("broken")
}

func TestMetrics_CountFailedSweeps(t *testing.T) {
	t.Parallel()
	p := newProcess(t, database(t), telemetry.Options{}, callingModel(t), func(o *psych.Options) {
		o.Store = unsweepableStore{o.Store.(*sqlite.Store)}
	})
	_, err := p.Sweep(t.Context())
	if metrics := p.metrics(); err == nil || !strings.Contains(metrics, "\npsych_sweep_failures_total 1\n") {
		t.Errorf("Sweep returned %v, and the metrics are:\n%s", err, metrics)
	}
}
