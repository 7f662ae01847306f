package spec

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

const (
	// maxAgentDepth limits the levels of sub-agents below a Spec, and maxAgents the sub-agents of one Spec.
	maxAgentDepth, maxAgents = 3, 32
	maxDescriptionBytes      = 4 << 10
)

// Agent is a sub-agent. The model calls it as a tool that takes a task, and each call is a Run of its own.
type Agent struct {
	// Name is the name of the tool.
	Name string `yaml:"name"`
	// Description tells the model what to delegate to this agent.
	Description string `yaml:"description"`
	// File is the path of the agent's Spec, relative to this one. It works only in the operator's files, and
	// is replaced by Spec when the file is read.
	File string `yaml:"file"`
	// Spec is the agent's definition.
	Spec *Spec `yaml:"spec"`
	// Allow further restricts the agent's tools, by public name or by a prefix followed by "*". If omitted,
	// the agent has all tools of its Spec.
	Allow []string `yaml:"allow,nonnull"`
}

// Agent returns the Version that a sub-agent's Runs execute: its Spec, narrowed by [Agent.Allow].
func (v Version) Agent(name string) (Version, bool) {
	child, ok := v.agents[name]
	return child, ok
}

// Tree returns v followed by the Versions of all its sub-agents, at any depth.
func (v Version) Tree() []Version {
	tree := []Version{v}
	if v.spec != nil {
		for _, agent := range v.spec.Agents {
			tree = append(tree, v.agents[agent.Name].Tree()...)
		}
	}
	return tree
}

// validateAgents validates the sub-agents of s, which is depth levels below the root.
func validateAgents(s Spec, depth int, found *strictyaml.Problems) {
	switch {
	case len(s.Agents) > maxAgents:
		found.Add("$.agents", "agents has %d entries; the limit is %d", len(s.Agents), maxAgents)
		return
	case len(s.Agents) > 0 && depth == maxAgentDepth:
		found.Add("$.agents", "sub-agents can be nested at most %d levels deep", maxAgentDepth)
		return
	}
	for i, agent := range s.Agents {
		path := strictyaml.Index("$.agents", i)
		if strings.TrimSpace(agent.Description) == "" {
			found.Add(path, "the agent %.80q needs a description, which tells the model what to delegate to it", agent.Name)
		} else {
			validateDescription(path+".description", agent.Description, found)
		}
		switch {
		case agent.File != "" && agent.Spec != nil:
			found.Add(path+".file", "an agent has either file or spec, not both")
		case agent.File != "":
			found.Add(path+".file", "file works only in the operator's Spec files; put the agent's definition under spec")
		case agent.Spec == nil:
			found.Add(path, "the agent %.80q needs file or spec", agent.Name)
		default:
			for _, problem := range validateAt(*agent.Spec, depth+1) {
				found.Add(path+".spec"+strings.TrimPrefix(problem.Path, "$"), "%s", problem.Sentence)
			}
			agent.validateAllow(path+".allow", found)
		}
	}
}

func (a Agent) withDefaults() Agent {
	a.Allow = sorted(a.Allow)
	if a.Spec != nil {
		a.Spec = new(a.Spec.withDefaults())
	}
	return a
}

func (a Agent) canonical() object {
	o := object{"name": a.Name, "description": a.Description, "spec": a.Spec.canonical()}
	putList(o, "allow", a.Allow)
	return o
}
