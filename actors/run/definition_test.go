package run

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/turn/offer"
)

// A waiting approval has this digest. The expected value comes from 0.9.0, built with Go 1.26.
func TestDefinitionOf_DoesNotDependOnTheCompiler(t *testing.T) {
	var tool offer.Tool
	tool.Name = "refund"
	tool.Description = "é<\u2028\ufffd\xff"
	tool.InputSchema = []byte(`{"title":"` + tool.Description + `"}`)
	if got := definitionOf(tool); got != "8a369ff6951495cb285476fb12d7d3d475c34e084a0fc37fefb7ae1cc251d834" {
		t.Errorf("the digest is %s", got)
	}
}
