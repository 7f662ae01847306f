package spec

import (
	"reflect"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/fileschema"
)

func TestSchema_IsCurrent(t *testing.T) {
	format := fileschema.File{Title: "Psych Spec", Root: reflect.TypeFor[Spec](), Extra: map[string]fileschema.Keywords{
		"Spec":                    {"required": []string{"name", "model"}},
		"Spec.Name":               {"type": "string", "pattern": namePattern.String()},
		"Model":                   {"required": []string{"model"}},
		"Model.ReasoningEffort":   {"examples": reasoningEfforts},
		"Server":                  {"required": []string{"name"}},
		"Peer":                    {"required": []string{"name", "url"}},
		"Peer.Name":               {"type": "string", "pattern": namePattern.String()},
		"Server.Name":             {"type": "string", "pattern": namePattern.String()},
		"Server.Transport":        {"examples": []string{"http", "sse", "stdio"}},
		"Spec.CallOrder":          {"enum": []any{CallOrderStrict, CallOrderNone, nil}},
		"Server.Session":          {"enum": []any{SessionShared, SessionRun, SessionConversation, nil}},
		"CodeExecution.Approvals": {"enum": []any{ApprovalsRefuse, ApprovalsSuspend, nil}},
		"OAuth.Grant":             {"examples": []string{GrantClientCredentials, GrantAuthorizationCode}},
		"Limits.MaxTurns":         {"minimum": 1, "maximum": maxTurns, "default": defaultMaxTurns},
	}}
	format.Verify(t, "../schemas/spec.schema.json")
	format.VerifyOrder(t, "../console/pages/admin/specfields.js")
}
