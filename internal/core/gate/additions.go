package gate

// ExpressionAdditions returns the functions and variables in a valid expression that not every release has, each with the
// first release that has it, as in {"sum()": "0.8.0"}. Like [CompileCondition], the package approval/cel sets it.
var ExpressionAdditions func(expression string) (map[string]string, error)
