package scripted

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/model"
)

// scriptFile is the content of a script's file.
type scriptFile struct {
	// Turns is for every agent that Agents does not name.
	Turns []Turn `yaml:"turns"`
	// Agents is keyed by the name of a Spec, or the name under which a Spec lists a sub-agent.
	Agents map[string][]Turn `yaml:"agents"`
	Repeat bool              `yaml:"repeat"`
}

// Parse reads a script in YAML or JSON. It fails with failure.SpecInvalid, whose message
// gives the position of the error.
func Parse(file string, data []byte) (*Model, error) {
	var script scriptFile
	source, err := strictyaml.Decode(file, data, &script)
	if err != nil {
		return nil, err
	}
	var problems strictyaml.Problems
	if len(script.Agents) == 0 || len(script.Turns) > 0 {
		checkTurns("$.turns", script.Turns, &problems)
	}
	for name, turns := range script.Agents {
		checkTurns(strictyaml.Join("$.agents", name), turns, &problems)
	}
	if err := source.First(problems); err != nil {
		return nil, err
	}
	return Func(script.next), nil
}

func checkTurns(path string, turns []Turn, problems *strictyaml.Problems) {
	if len(turns) == 0 {
		problems.Add(path, "a script needs at least one turn")
	}
	for i, turn := range turns {
		turn.check(strictyaml.Index(path, i), problems)
	}
}

// next returns the turn with the given number of the agent that makes the request.
func (s scriptFile) next(request model.Request, number int) (Turn, error) {
	subject, turns := s.turnsOf(request)
	if len(turns) == 0 {
		names := strings.Join(slices.Sorted(maps.Keys(s.Agents)), ", ")
		return Turn{}, failure.New(failure.KindModelError, fmt.Sprintf("the script has no turns for the agent %q, only for: %s", request.Spec, names), nil)
	}
	if s.Repeat {
		return turns[(number-1)%len(turns)], nil
	}
	return pick(subject, turns, number)
}

// turnsOf returns the turns of the agent that makes the request, and how an error message refers to them. A parent can
// list one Spec under two names, so that name takes precedence over the Spec's own.
func (s scriptFile) turnsOf(request model.Request) (subject string, _ []Turn) {
	for _, name := range []string{request.Agent, request.Spec} {
		if turns := s.Agents[name]; name != "" && turns != nil {
			return fmt.Sprintf("the script of %q", name), turns
		}
	}
	return "the script", s.Turns
}
