package cel

import (
	"errors"
	"fmt"
	"regexp/syntax"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"

	"github.com/psych-systems/psych-go/internal/base/celcost"
)

var errPatternTooLarge = fmt.Errorf("when %w", celcost.ErrPatternTooLarge)

// patternSize returns the number of instructions of a regular expression.
func (r *rewriter) patternSize(e ast.Expr) int {
	pattern, ok := e.AsLiteral().(types.String)
	if !ok {
		r.err = errors.New("when is invalid: the pattern of matches must be a string literal")
		return 0
	}
	parsed, err := syntax.Parse(string(pattern), syntax.Perl)
	if err != nil {
		r.err = err
		return 0
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil || len(program.Inst) > maxPatternSize {
		r.err = errPatternTooLarge
		return 0
	}
	return len(program.Inst)
}
