package report

import (
	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/spec"
)

// This file converts a Spec's server to the argument of [psych.Runtime.Probe], for the HTTP API and the commands.

// ProbeTarget returns the target that probes a server with the settings of its Spec.
func ProbeTarget(server spec.Server) psych.ProbeTarget {
	return psych.ProbeTarget{
		Name:       server.Name,
		URL:        server.Address(),
		Transport:  server.Transport,
		Credential: server.Credential,
		OAuth:      server.OAuth,
		Settings:   &server,
	}
}
