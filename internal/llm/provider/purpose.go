package provider

// Purpose tells a built-in client which part a request plays in a Run's recovery from errors.
type Purpose int

const (
	// Direct is a request from outside a Run, as from a program that uses a client on its own.
	Direct Purpose = iota
	// FirstTry is a request of a Run that has not failed yet. A rejection may be the endpoint's own temporary
	// problem, so the client confirms it before it guesses at a change.
	FirstTry
	// Probe is a request that only tests whether the endpoint works. The client stops reading at the first output,
	// and remembers none of its adaptations.
	Probe
	// AfterProbe is a request that follows a successful probe. If it is rejected, the request is the cause.
	AfterProbe
	// Optional is a request for which the Run has an alternative. The client returns its first rejection, and does not
	// try to repair it.
	Optional
)

// ProbeText is the only message of a request that tests an endpoint.
const ProbeText = "Reply with OK."
