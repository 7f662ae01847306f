package approval

// Binding makes the runtime fill in arguments from the Run's Scope. The model neither sees nor chooses them. A Go program
// must import the package approval/cel to use it.
type Binding struct {
	// Tools lists the public names of servers' tools and host tools, exactly or by a prefix followed by "*". A tool that
	// does not declare each of the arguments is withheld.
	Tools []string `json:"tools" yaml:"tools,nonnull"`
	// Arguments maps the name of each argument to a CEL expression over scope.tenant and scope.principal.
	Arguments map[string]string `json:"arguments" yaml:"arguments,nonnull"`
	// Except lists the tools that stay callable although they lack an argument. An argument that they do declare is
	// still bound.
	Except []string `json:"except,omitempty" yaml:"except"`
}
