package policy_test

import (
	"context"
	"strings"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// copyingSandbox counts the copies of skills that it makes and removes.
type copyingSandbox struct {
	plainSandbox

	mu            sync.Mutex
	made, removed int
}

func (*copyingSandbox) Packages() []string { return []string{"openpyxl", "pandas"} }

func (s *copyingSandbox) Run(_ context.Context, program sandbox.Program, _ func(sandbox.Call)) (sandbox.Result, error) {
	count := func(n *int) { s.mu.Lock(); *n++; s.mu.Unlock() }
	_, done, err := program.Files.SkillsCopy.Use(func() (string, func(), error) {
		count(&s.made)
		return "", func() { count(&s.removed) }, nil
	})
	done()
	return sandbox.Result{}, err
}

func TestProgramSkills_AreCopiedOncePerTenantAndRemoved(t *testing.T) {
	t.Parallel()
	box, playing := &copyingSandbox{}, harness.Play(harness.Ask(harness.Call("p", "run_code", `{"code":"1+1"}`)), harness.Say("2"))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(playing), Sandbox: box})
	version := harness.Agent(t, func(s *spec.Spec) {
		s.CodeExecution, s.Skills = &spec.CodeExecution{}, []spec.Skill{newSkill("report", "Steps")}
	})
	for _, scope := range []messages.Scope{harness.Acme, {Tenant: "acme", Principal: "bob"}, {Tenant: "globex"}, harness.Acme} {
		run, err := runtime.Start(t.Context(), scope, version, "go")
		if err != nil {
			t.Fatal(err)
		}
		harness.Follow(t, run)
	}
	if err := runtime.Close(t.Context()); err != nil || box.made != 2 || box.removed != 2 {
		t.Errorf("made %d copies and removed %d: %v", box.made, box.removed, err)
	}
	tools := (<-playing.Requests).Tools
	if about := tools[len(tools)-1].Description; !strings.Contains(about, "the packages openpyxl, pandas are available") || strings.Contains(about, "Only the standard") {
		t.Errorf("run_code has the description %q", about)
	}
}

// An operator who tries a tenant's draft has the copy of its skills under their own Scope.
func TestProgramSkills_AreRemovedByTheErasureOfAnotherTenant(t *testing.T) {
	t.Parallel()
	box := &copyingSandbox{}
	playing := harness.Play(harness.Ask(harness.Call("p", "run_code", `{"code":"1+1"}`)), harness.Say("2"))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(playing), Sandbox: box, Store: harness.NewStore(t)})
	version := harness.Agent(t, func(s *spec.Spec) {
		s.CodeExecution = &spec.CodeExecution{}
		s.Skills = []spec.Skill{newSkill("report", "Steps")}
	})
	run, err := runtime.Start(t.Context(), messages.Scope{Tenant: "ops", Principal: "root"}, version, "go")
	if err != nil {
		t.Fatal(err)
	}
	harness.Follow(t, run)
	copies := func() int {
		box.mu.Lock()
		defer box.mu.Unlock()
		return box.made - box.removed
	}
	if copies() != 1 {
		t.Fatalf("the Run left %d copies, want 1", copies())
	}
	if err := runtime.Admin().StartTenantErasure(t.Context(), "acme"); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the copy is removed", func() bool { return copies() == 0 })
}
