package cel

import (
	"errors"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// An evaluation with the defaults of omitted arguments can fail because of a default, or because of what the caller has sent.
// The gate treats those differently. This file finds the arguments of the clause that has failed; see
// [gate.Facts.FailedArguments].

// clause is a part of a condition between its logical operators, such as args.amount > 100.
type clause struct {
	expr      ast.Expr
	arguments []string
	// above holds further IDs that the clause's error may have. If the clause is no boolean, or loops over a value that is no
	// collection, CEL gives the error the ID of a logical operator above it, or 0.
	above []int64
}

// findClauses returns the clauses of e. above holds 0 and the IDs of the logical operators that enclose e. findClauses must be
// called before the condition is rewritten.
func findClauses(checked *ast.AST, e ast.Expr, above ...int64) (clauses []clause) {
	switch call := e.AsCall(); call.FunctionName() {
	case operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot:
		above = append(slices.Clip(above), e.ID())
		for _, operand := range call.Args() {
			clauses = append(clauses, findClauses(checked, operand, above...)...)
		}
		return clauses
	}
	if checked.GetType(e.ID()).IsExactType(types.BoolType) && e.Kind() != ast.ComprehensionKind {
		above = nil
	}
	return []clause{{expr: e, arguments: findArguments(e), above: above}}
}

// argumentsByNode holds, for the ID of each node of a condition, the arguments that its clause reads.
type argumentsByNode map[int64][]string

// indexClauses must be called after the condition is rewritten, because the inserted nodes can fail too.
func indexClauses(clauses []clause) argumentsByNode {
	index := argumentsByNode{}
	for _, clause := range clauses {
		if len(clause.arguments) == 0 {
			continue
		}
		ast.PostOrderVisit(clause.expr, ast.NewExprVisitor(func(e ast.Expr) { index[e.ID()] = clause.arguments }))
		for _, id := range clause.above {
			index[id] = append(index[id], clause.arguments...)
		}
	}
	return index
}

// behind returns the arguments of the clause that has caused an evaluation's error. It returns nil if err is nil or belongs to
// no clause, as when the cost limit is exceeded.
func (a argumentsByNode) behind(err error) []string {
	failed, ok := errors.AsType[*types.Err](err)
	if !ok {
		return nil
	}
	return a[failed.NodeID()]
}
