package evalcase

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// Expectation is one condition on a trial. A file gives a CEL expression as a string, and the other kind as a mapping.
type Expectation struct {
	CEL string
	// Judge is a statement in plain language that a model grades, such as "The answer apologizes."
	Judge string `yaml:"judge"`
}

// SetShorthand implements [strictyaml.Shorthand].
func (e *Expectation) SetShorthand(value string) { e.CEL = value }

// WhyNot implements [strictyaml.Explainer]. YAML reads an unquoted expression such as a ? b : c as a mapping.
func (Expectation) WhyNot(string) string {
	return `write judge: and a statement, or a CEL expression, in quotes if it contains ": "`
}

// WhyNot implements [strictyaml.Explainer].
func (Case) WhyNot(field string) string {
	switch field {
	case "judge":
		return "list it under expect, as in: - judge: The answer apologizes."
	case "model", "mcp_servers":
		return "that belongs in the Spec, and this file is read as an evaluation case"
	}
	return ""
}

// DefaultExpect requires that the Run completes and makes the case's writes, each as often as listed.
var DefaultExpect = []Expectation{{CEL: `state == "completed"`}, {CEL: `size(missing_writes) == 0`}, {CEL: `size(extra_writes) == 0`}}

// JudgeModel selects the model that grades judge expectations.
type JudgeModel struct {
	// Model is the model's ID at its endpoint.
	Model string `yaml:"model"`
	// Endpoint names one of the configuration's models. If it is omitted, the default endpoint is used.
	Endpoint string `yaml:"endpoint"`
}

// SetShorthand implements [strictyaml.Shorthand].
func (m *JudgeModel) SetShorthand(value string) { m.Model = value }

func (c *Case) checkExpectations(found *strictyaml.Problems) {
	if len(c.Expect) == 0 {
		found.Add("$.expect", "expect is empty, so the case could never fail; add an expectation, or remove the key for the defaults")
	}
	if c.JudgeModel != nil && strings.TrimSpace(c.JudgeModel.Model) == "" {
		found.Add("$.judge_model", "judge_model needs a model's ID")
	}
}
