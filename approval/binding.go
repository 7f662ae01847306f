package approval

// Binding makes the runtime fill in arguments from the Run's Scope and its tenant's values. The model neither sees nor
// chooses them. A Go program must import the package approval/cel to use it.
type Binding struct {
	// Tools lists the public names of servers' tools, host tools and functions, exactly or by a prefix followed by "*".
	// A tool that does not declare each of the arguments is withheld.
	Tools []string `json:"tools" yaml:"tools,nonnull"`
	// Arguments maps the name of each argument, such as customer_id or params.customer_id, to a CEL expression over
	// scope.tenant, scope.principal and the tenant's values, such as tenant.account.
	Arguments map[string]string `json:"arguments" yaml:"arguments,nonnull"`
	// Except lists the tools that stay callable although they lack an argument. An argument that they do declare is
	// still bound.
	Except []string `json:"except,omitempty" yaml:"except"`
}
