package gate

// ExpressionAdditions returns the functions and variables in a valid expression that the previous release lacks. Like
// [CompileCondition], the package approval/cel sets it.
var ExpressionAdditions func(expression string) ([]string, error)
