package evalcase

import (
	"reflect"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/fileschema"
)

func TestSchema_IsCurrent(t *testing.T) {
	fileschema.File{Title: "Psych evaluation case", Root: reflect.TypeFor[Case](), Extra: map[string]fileschema.Keywords{
		"Case":            {"required": []string{"input"}},
		"Call":            {"required": []string{"tool"}},
		"Call.Outcome":    {"enum": []any{"ok", "error", "unknown", Denied, PutOff, nil}},
		"Call.Structured": {"type": []string{"object", "array", "string", "number", "boolean", "null"}},
		"Expectation":     {"required": []string{"judge"}},
		"JudgeModel":      {"required": []string{"model"}},
		"Message":         {"required": []string{"role"}},
		"Message.Role":    {"enum": []any{"user", "assistant", "tool"}},
		"Server":          {"required": []string{"name"}},
		"Steering":        {"required": []string{"input"}},
		"Tool":            {"required": []string{"name"}},
		"Tool.Class":      {"enum": []any{"read-only", "write", "destructive", nil}},
	}}.Verify(t, "../../../schemas/case.schema.json")
}
