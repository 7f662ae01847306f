package client

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/model"
)

// The rules of each API are private to its package, so this test reads their source.
func TestRules_AreDeclaredLosslessOrHaveACode(t *testing.T) {
	own, _ := filepath.Glob("*.go")
	others, _ := filepath.Glob(testenv.Path("internal", "llm", "*", "*.go"))
	rules := 0
	for _, path := range slices.Concat(own, others) {
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		declared := map[ast.Node]bool{}
		for node := range ast.Preorder(file) {
			if selector, ok := node.(*ast.SelectorExpr); ok && (selector.Sel.Name == "Lossless" || selector.Sel.Name == "Warns") {
				declared[selector.X] = true
			}
			if call, ok := node.(*ast.CallExpr); ok && isNewRule(call.Fun) && !strings.HasSuffix(path, "_test.go") {
				rules++
				if !declared[call] {
					t.Errorf("%s: NewRule is not followed by Lossless or Warns", positions.Position(call.Pos()))
				}
			}
		}
	}
	if rules < 40 {
		t.Errorf("found only %d rules", rules)
	}
}

func isNewRule(function ast.Expr) bool {
	if selector, ok := function.(*ast.SelectorExpr); ok {
		function = selector.Sel
	}
	name, ok := function.(*ast.Ident)
	return ok && name.Name == "NewRule"
}

// A plan also changes a request without a rule. A new field must say here what it costs.
func TestPlan_HasOnlyAdjustmentsOfKnownCost(t *testing.T) {
	const none warning.Code = ""
	codes := map[string]warning.Code{
		"outputLimit": warning.SettingDropped,
		"maxMedia":    warning.FileOmitted,
		"media":       warning.FileOmitted,
		"excluded":    warning.ToolOmitted, // or HistoryOmitted, for reasoning
		"imageEdge":   none,
		// These are declared by their rules, or change no request.
		"quirks": none, "shared": none, "learnedFixes": none, "reason": none, "change": none, "guess": none, "unproven": none, "triedFileForm": none,
		"descriptions": none,
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[plan]()) {
		if _, declared := codes[field.Name]; !declared {
			t.Errorf("plan.%s is neither declared lossless nor has a code", field.Name)
		}
	}
}

func TestReportLosses_RaisesTheCodeThatARuleDeclares(t *testing.T) {
	api := &API{Name: "test", Encode: func(Request) (Object, func() Decoder, error) { return NewObject("model", "m"), nil, nil }}
	api.EncodeTool = func(tool model.Tool) Object { return NewObject("name", tool.Name) }
	c := New(endpoint.Options{CacheTTL: time.Hour}, api, nil)
	request := model.Request{
		Model:           "m",
		System:          "Help.",
		Temperature:     new(0.5),
		TopP:            new(0.5),
		ReasoningEffort: "high",
		OutputSchema:    []byte(`{"type":"object"}`),
		OnReasoning:     func(string) {},
		Tools:           []model.Tool{{Name: "find", InputSchema: []byte(`{"example":1}`)}},
	}
	origin := c.newSession(t.Context(), request).origin(api)
	request.Messages = []model.Message{
		{Role: model.RoleUser, Parts: []model.Part{
			{Type: model.PartImage, MediaType: "image/gif", Data: []byte("GIF89a\x01\x00\x01\x00\x00\x00\x00;")},
			{Type: model.PartFile, MediaType: "application/pdf", Data: []byte("%PDF-1.4")},
		}},
		{
			Role:      model.RoleAssistant,
			Text:      "I will look.",
			Parts:     []model.Part{{Type: model.PartState, State: []byte("{}"), Origin: origin}, {Type: model.PartText, Text: "I will look."}},
			ToolCalls: []model.ToolCall{{ID: "a", Name: "find"}},
		},
		{Role: model.RoleTool, CallID: "a"},
	}
	rules := append(slices.Clone(commonRules), simplifySchemas, omitSchema, sendFilesAsImages, omitCache, omitSummaries, omitTextWithCalls,
		NewRule(NoEffort, "omit the effort").Warns(warning.SettingDropped),
		NewRule(NoState, "omit reasoning").Warns(warning.HistoryOmitted),
		NewRule(NoThinking, "disable thinking").Warns(warning.RequestSimplified))
	for _, rule := range rules {
		s := c.newSession(t.Context(), request)
		sent, err := s.encode(t.Context(), plan{}.apply(rule))
		if err != nil {
			t.Fatal(err)
		}
		var response model.Response
		s.reportLosses(sent, &response)
		if got := strings.Join(warning.Codes(response.WarningDetails), " "); got != string(rule.code) || rule.lossless != (got == "") {
			t.Errorf("%s: got the codes %q, want %q", rule.change, got, rule.code)
		}
	}
}
