package tenants_test

import (
	"context"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

func TestErase_NewerProcessFinishesAnOlderOnesErasure(t *testing.T) {
	t.Parallel()
	eachStore(t, func(s *stores) {
		t, kinds := s.t, []string{"memory", "schedules", "feedback", "totals of rules", "counted calls", "usage of users"}
		s.runtime = harness.Start(t, psych.Options{Store: s.journal, Model: harness.ByInput(), Lease: 5 * time.Minute})
		returned := psych.Scope{Tenant: "acme", Principal: "cho"}
		erasedEarly := psych.Scope{Tenant: "acme", Principal: "dan"}
		// This is all that remains of an erasure by release 0.3.0, which knows none of these kinds.
		erase := func(scope psych.Scope) {
			s.writeAdmin(journal.AuditRecord{Action: "principal.erase", Tenant: scope.Tenant, Target: scope.Principal, Detail: "finished"},
				registry.Marker(registry.KindPurge, scope.Tenant, scope.Principal))
		}
		erase(returned)
		time.Sleep(10 * time.Millisecond) // the store rounds times
		for _, kind := range kinds {
			for _, scope := range []psych.Scope{lifecycleAnn, bob, returned, erasedEarly} {
				samples[kind].write(s, scope)
			}
		}
		time.Sleep(10 * time.Millisecond)
		erase(erasedEarly)
		ctx, stop := context.WithCancel(t.Context())
		served := make(chan error)
		go func() { served <- s.runtime.Serve(ctx) }()
		harness.WaitUntil(t, "a check has listed the earlier erasures", func() bool { return !samples["memory"].exists(s, erasedEarly) })
		erase(lifecycleAnn) // only a later check can find this one
		for _, kind := range kinds {
			harness.Eventually(t, "the erased user loses "+kind, func() bool { return !samples[kind].exists(s, lifecycleAnn) })
			if !samples[kind].exists(s, bob) || !samples[kind].exists(s, returned) {
				t.Errorf("%s of another user, or from after an erasure, was deleted", kind)
			}
		}
		stop()
		check(t, <-served)
	})
}

// Data that was accepted now would be dated before the erasure, and deleted as its remains.
func TestErase_SlowClockAcceptsNoDataThatWouldBeDeleted(t *testing.T) {
	t.Parallel()
	eachStore(t, func(s *stores) {
		t, store := s.t, storeext.Resolve(s.journal).Admin
		revision, err := store.AdminRevision(t.Context())
		check(t, err)
		erased := registry.Marker(registry.KindPurge, lifecycleAnn.Tenant, lifecycleAnn.Principal)
		erased.Revision, erased.At = revision+1, time.Now().Add(time.Hour)
		check(t, store.WriteResources(t.Context(), journal.AuditRecord{At: erased.At, Action: "principal.erase", Tenant: lifecycleAnn.Tenant, Target: lifecycleAnn.Principal}, erased))
		s.runtime = harness.Start(t, psych.Options{Store: s.journal, Model: harness.ByInput(), Lease: 5 * time.Minute})
		seed(t, s.journal, "reviewed", time.Now(), journal.RunStarted{Scope: bob}, finished)
		_, memoryErr := s.runtime.AgentMemory(lifecycleAnn, "support").Replace(t.Context(), "MEMORY.md", []byte("new"), psych.MemoryOptions{})
		_, feedbackErr := s.runtime.Runs().SetFeedback(t.Context(), "reviewed", lifecycleAnn, 1, "")
		_, runErr := s.runtime.Start(t.Context(), lifecycleAnn, harness.Agent(t, nil), "hi")
		for kind, err := range map[string]error{"memory": memoryErr, "feedback": feedbackErr, "a Run": runErr, "a schedule": addSchedule(s, lifecycleAnn)} {
			if failure.KindOf(err) != failure.KindBusy {
				t.Errorf("%s: %v, want Busy", kind, err)
			}
		}
		samples["memory"].write(s, bob)
	})
}
