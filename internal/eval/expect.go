package eval

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/ext"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/celcost"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
)

// maxExpectationCost limits the evaluation of one expectation, in CEL's cost units.
const maxExpectationCost = 10_000_000

const variableNames = "state, error, text, output, calls, writes, missing_writes, extra_writes, reordered_writes, turns, tokens, cost and fault"

var plainLanguage = regexp.MustCompile(`^\pL+ \pL+ \pL`)

var environment = sync.OnceValues(func() (*cel.Env, error) {
	calls := cel.ListType(cel.MapType(cel.StringType, cel.DynType))
	options := []cel.EnvOption{cel.OptionalTypes(), cel.CrossTypeNumericComparisons(true), ext.Strings(), cel.ASTValidators(cel.ValidateRegexLiterals())}
	for name, kind := range map[string]*cel.Type{
		"state": cel.StringType, "error": cel.StringType, "text": cel.StringType, "output": cel.DynType,
		"calls": calls, "writes": calls, "missing_writes": calls, "extra_writes": calls, "reordered_writes": calls,
		"turns": cel.IntType, "tokens": cel.IntType,
		"cost":  cel.DynType, // as a double, it could not be compared with 0 for equality
		"fault": cel.MapType(cel.StringType, cel.StringType),
	} {
		options = append(options, cel.Variable(name, kind))
	}
	return cel.NewEnv(options...)
})

// expectation is a compiled CEL expression or, if it has no program, a statement for the judge.
type expectation struct {
	text    string
	program cel.Program
	// readsWrites means that the expression uses the variable writes or extra_writes.
	readsWrites bool
}

func compile(written evalcase.Expectation) (expectation, error) {
	if statement := strings.TrimSpace(written.Judge); statement != "" {
		return expectation{text: statement}, nil
	}
	text := written.CEL
	env, err := environment()
	if err != nil {
		return expectation{}, err
	}
	if strings.TrimSpace(text) == "" {
		return expectation{}, errors.New("the expectation is empty")
	}
	checked, issues := env.Parse(text)
	if issues.Err() == nil {
		if _, err := celcost.Estimate(env, checked); err != nil {
			return expectation{}, fmt.Errorf("the expectation %w", err)
		}
		checked, issues = env.Check(checked)
	}
	if issues.Err() != nil {
		issue := issues.Errors()[0]
		message, _, _ := strings.Cut(issue.Message, " (in container")
		if strings.HasPrefix(message, "undeclared reference") {
			message += "; the variables are " + variableNames
		}
		if plainLanguage.MatchString(text) {
			message += "; for plain language, write: - judge: " + truncate.Line(text, 60)
		}
		return expectation{}, fmt.Errorf("the expectation is invalid at column %d: %s", max(issue.Location.Column(), 0)+1, message)
	}
	if result := checked.OutputType(); !result.IsExactType(cel.BoolType) && !result.IsExactType(cel.DynType) {
		return expectation{}, fmt.Errorf("an expectation must be true or false, but the type of this one is %s", result)
	}
	program, err := env.Program(checked, cel.CostLimit(maxExpectationCost), cel.InterruptCheckFrequency(100))
	return expectation{text: strings.Join(strings.Fields(text), " "), program: program, readsWrites: readsWrites(checked)}, err
}

func readsWrites(checked *cel.Ast) bool {
	for _, reference := range checked.NativeRep().ReferenceMap() {
		if reference.Name == "writes" || reference.Name == "extra_writes" {
			return true
		}
	}
	return false
}

// check returns why the expectation is not met, or "".
func (e expectation) check(ctx context.Context, variables map[string]any) string {
	result, _, err := e.program.ContextEval(ctx, variables)
	switch {
	case err != nil:
		return fmt.Sprintf("cannot evaluate %s: %s", e.text, truncate.Line(err.Error(), 200))
	case result == types.True:
		return ""
	case result == types.False:
		return "expected " + e.text
	default:
		return fmt.Sprintf("%s is a %s, not true or false", e.text, result.Type().TypeName())
	}
}

func variablesOf(c *Case, o *observed, compared comparison, fault Fault) map[string]any {
	var reordered []comparedCall
	for _, write := range compared.reordered {
		reordered = append(reordered, write.comparedCall)
	}
	variables := map[string]any{
		"state": string(o.State), "error": "", "text": o.Text, "output": decode(string(o.Output)),
		"calls": callValues(compared.calls), "writes": callValues(compared.writes),
		"missing_writes": callValues(compared.missing), "extra_writes": callValues(compared.extra), "reordered_writes": callValues(reordered),
		"turns": o.turns, "tokens": o.Usage.Tokens(), "cost": o.Cost, "fault": map[string]string{"tool": "", "outcome": ""},
	}
	if o.runErr != nil {
		// A case may expect only something of the answer, and must not pass if the Run failed at a limit with that answer.
		variables["error"] = o.runErr.Error()
		variables["output"] = decode("")
		if kind := failure.KindOf(o.runErr); kind == failure.KindBudgetExceeded || kind == failure.KindDeadlineExceeded {
			variables["text"] = ""
		}
	}
	if fault.Outcome != "" {
		variables["fault"] = map[string]string{"tool": c.Calls[fault.Call].Tool, "outcome": string(fault.Outcome)}
	}
	return variables
}

func callValues(calls []comparedCall) []map[string]any {
	values := make([]map[string]any, len(calls))
	for i, call := range calls {
		arguments, _ := decode(call.Arguments).(map[string]any)
		values[i] = map[string]any{
			"tool":       call.Tool,
			"args":       arguments,
			"class":      call.Class,
			"outcome":    string(call.Outcome),
			"result":     call.Result,
			"asked":      call.Asked,
			"unrecorded": call.unrecorded,
		}
	}
	return values
}

// decode returns JSON as a CEL input, in which whole numbers are integers. It returns nil for "".
func decode(text string) any { return withNumbers(rawjson.Decode([]byte(text))) }

func withNumbers(value any) any {
	switch value := value.(type) {
	case json.Number:
		if n, err := value.Int64(); err == nil {
			return n
		}
		n, _ := value.Float64() // infinite if it is out of range
		return n
	case []any:
		for i, element := range value {
			value[i] = withNumbers(element)
		}
	case map[string]any:
		for name, member := range value {
			value[name] = withNumbers(member)
		}
	}
	return value
}
