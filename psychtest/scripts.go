package psychtest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
)

// Turns holds a script for each agent. A key is the name of a Spec, or the name under which a Spec lists a sub-agent.
type Turns map[string][]scripted.Turn

// Scripts returns a model that plays a separate script for the root of version and for each of its sub-agents. Each Run
// starts at the first turn of its agent's script, unless it continues a conversation.
//
// The test fails if an agent needs a turn that its script lacks, if a turn's Expect is not met, or if a turn is still
// unused when the test ends.
func Scripts(t testing.TB, version psych.Version, turns Turns) psych.Model {
	t.Helper()
	names := map[string]string{}
	for _, subAgent := range version.Tree() {
		for _, agent := range subAgent.Spec().Agents {
			child, _ := subAgent.Agent(agent.Name)
			names[agent.Name] = child.Name()
		}
	}
	for _, agent := range version.Tree() {
		names[agent.Name()] = agent.Name()
	}
	s := &scripts{bySpec: map[string]*script{}}
	for _, key := range slices.Sorted(maps.Keys(turns)) {
		name, known := names[key]
		if !known {
			t.Fatalf("there is a script for %q, but the agents are: %s", key, strings.Join(slices.Sorted(maps.Keys(names)), ", "))
		}
		if other := s.bySpec[name]; other != nil {
			t.Fatalf("%q and %q are both the Spec %q; give it one script", other.key, key, name)
		}
		s.bySpec[name] = &script{key: key, turns: turns[key], used: make([]bool, len(turns[key]))}
	}
	t.Cleanup(func() {
		for _, problem := range s.problems() {
			t.Errorf("%s", problem)
		}
	})
	return psych.UseModel(s)
}

// scripts is the model of [Scripts].
type scripts struct {
	bySpec map[string]*script

	mu sync.Mutex
	// errors holds why requests failed. A parent may complete although its sub-agent has failed.
	errors []string
}

type script struct {
	key   string
	turns []scripted.Turn
	// used is guarded by the mutex of scripts.
	used []bool
}

// Generate implements [model.Port].
func (s *scripts) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	name := request.Spec
	response, err := scripted.Func(func(_ model.Request, turn int) (scripted.Turn, error) {
		own := s.bySpec[name]
		if own == nil || turn > len(own.turns) {
			return scripted.Turn{}, failure.New(failure.KindModelError, fmt.Sprintf("its script has no turn %d", turn), nil)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		own.used[turn-1] = true
		return own.turns[turn-1], nil
	}).Generate(ctx, request, onText)
	if err != nil && ctx.Err() == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.errors = append(s.errors, fmt.Sprintf("agent %q: %v", name, err))
	}
	return response, err
}

func (s *scripts) problems() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	problems := slices.Clone(s.errors)
	for _, script := range s.bySpec {
		if i := slices.Index(script.used, false); i >= 0 {
			problems = append(problems, fmt.Sprintf("agent %q did not use turn %d of its %d", script.key, i+1, len(script.turns)))
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}
