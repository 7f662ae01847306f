//go:build linux

package bubblewrap

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/sandbox"
)

func TestRun_TenantsTakeTurns(t *testing.T) {
	testenv.Program(t, "bwrap")
	s := New(Options{Programs: 1})
	if err := s.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	tenants := append(slices.Repeat([]string{"acme"}, 10), "globex")
	started, queued := make(chan string, len(tenants)), make(chan struct{})
	var programs sync.WaitGroup
	for i, tenant := range tenants {
		programs.Go(func() {
			result, err := s.Run(fair.WithTenant(t.Context(), tenant), sandbox.Program{Code: "await call_tool('a')"}, func(call sandbox.Call) {
				started <- tenant
				<-queued
				call.Answer(sandbox.Answer{})
			})
			if err != nil || !result.OK() {
				t.Errorf("%+v, %v", result, err)
			}
		})
		for used, waiting := s.slots.Usage(); int(used)+waiting <= i && !t.Failed(); used, waiting = s.slots.Usage() {
			time.Sleep(time.Millisecond)
		}
	}
	close(queued)
	programs.Wait()
	if t.Failed() {
		return
	}
	if first, second := <-started, <-started; first != "acme" || second != "globex" {
		t.Errorf("%s and %s ran first, want acme and globex", first, second)
	}
}

func TestRun_WaitingProgramsLeaveSlotsToOtherTenants(t *testing.T) {
	testenv.Program(t, "bwrap")
	s := New(Options{Programs: 2})
	if err := s.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	ctx, cancel := context.WithCancel(fair.WithTenant(t.Context(), "acme"))
	var programs sync.WaitGroup
	defer programs.Wait()
	defer cancel()
	for range 2 {
		programs.Go(func() { _, _ = s.Run(ctx, sandbox.Program{Code: "await call_tool('slow')"}, func(sandbox.Call) {}) })
	}
	for used, waiting := s.slots.Usage(); int(used)+waiting < 2; used, waiting = s.slots.Usage() {
		time.Sleep(time.Millisecond)
	}
	if used, _ := s.slots.Usage(); used != 1 {
		t.Fatalf("one tenant has %d of 2 slots", used)
	}
	if result, err := s.Run(fair.WithTenant(t.Context(), "globex"), sandbox.Program{Code: "print(1)"}, func(sandbox.Call) {}); err != nil || !result.OK() {
		t.Errorf("%+v, %v", result, err)
	}
}
