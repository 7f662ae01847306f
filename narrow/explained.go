package narrow

// Explained describes one of a Spec's tools: whether it is callable, and if not, why.
type Explained struct {
	Name     string `json:"name"`
	Server   string `json:"server"`
	Tool     string `json:"tool"`
	Class    string `json:"class"`
	Deferred bool   `json:"deferred"`
	Callable bool   `json:"callable"`
	// ExcludedBy is the access layer that removed the tool; empty if it is callable.
	ExcludedBy Plane `json:"excluded_by"`
	// Why describes how the tool differs from its pin, the reviewed copy of its definition, or says that it has none.
	// For [PlaneBind], it names the argument that the tool lacks. It is empty for the other planes.
	Why string `json:"why,omitempty"`
}
