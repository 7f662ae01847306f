package httpapi

import (
	"context"
	"net/http"
	"sync"
	"time"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
)

const (
	checkTimeout = 5 * time.Second
	// checkInterval is the minimum time between runs of the readiness checks. It limits their cost, because
	// /readyz needs no authentication.
	checkInterval = 2 * time.Second
)

// readiness is the response of /readyz. It indicates whether this process can start Runs.
type readiness struct {
	Ready    bool          `json:"ready"`
	Checks   []psych.Check `json:"checks"`
	Warnings []string      `json:"warnings,omitempty"`
}

// health caches the result of the last readiness checks.
type health struct {
	mu     sync.Mutex
	at     time.Time
	latest readiness
}

// ready serves /readyz, which needs no authentication.
func (a *API) ready(w http.ResponseWriter, r *http.Request) {
	cache := &a.health
	checks := a.Runtime.Checks
	for _, excluded := range r.URL.Query()["exclude"] {
		if excluded != "model" {
			a.writeError(w, r, invalid("only the model check can be excluded: use exclude=model"))
			return
		}
		cache = &a.healthWithoutModel
		checks = a.Runtime.ChecksWithoutModel
	}
	result := a.readiness(r.Context(), cache, checks)
	status := http.StatusOK
	if !result.Ready {
		status = http.StatusServiceUnavailable
	}
	writeJSON(w, status, result)
}

// readiness returns the result of the readiness checks, which it caches for checkInterval. While one caller runs the
// checks, the others wait for its result. The cache is bypassed if the runtime's own state has changed, so that the
// start of a shutdown is reported immediately.
func (a *API) readiness(ctx context.Context, h *health, checks func(context.Context) []psych.Check) readiness {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.at) < checkInterval && h.latest.Checks[0].Why == a.Runtime.Ready().Why {
		return h.latest
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer cancel()
	h.latest = readiness{Ready: true, Checks: checks(ctx)}
	for i, check := range h.latest.Checks {
		if check.Why == "" {
			continue
		}
		h.latest.Ready = false
		if check.What != "runtime" && check.What != "audit" { // the error may reveal the addresses of databases and endpoints
			a.Logger.Warn("readiness check failed", zap.String("what", check.What), zap.String("why", check.Why))
			h.latest.Checks[i].Why = "unavailable; see the process log for details"
		}
	}
	if a.lacksWorker() {
		h.latest.Warnings = []string{noWorkerWarning}
	}
	if warning := a.engine.ContentKeyWarning(); warning != "" {
		h.latest.Warnings = append(h.latest.Warnings, warning)
	}
	// A process whose audit feed fails still serves reads and chats, so the check for load balancers only warns.
	if err := a.audit.Err(); err != nil && h == &a.healthWithoutModel {
		h.latest.Warnings = append(h.latest.Warnings, err.Error())
	}
	h.at = time.Now()
	return h.latest
}
