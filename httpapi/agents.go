package httpapi

// mountAgentProtocols registers the routes through which other agents call a Spec.
func (a *API) mountAgentProtocols() {}
