package eval

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/ondemand"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// Unconnected returns the reason why each server with on_demand is left out of a turn, or nil if it is connected.
func (s *Simulation) Unconnected(_ context.Context, _ messages.Scope, servers []spec.Server) []error {
	errs := make([]error, len(servers))
	for i, server := range servers {
		defined, found := s.server(server.Name)
		_, loggedIn := s.loggedIn.Load(server.Name)
		switch {
		case !found, loggedIn:
		case defined.Needs == journal.NeedsLogin:
			errs[i] = ondemand.NoLogin(server.Name)
		case defined.Needs == journal.NeedsSecret:
			names := append(server.UserSecrets(), server.Launcher) // the Spec does not name the secrets of a launcher
			errs[i] = ondemand.NoSecret(server.Name, names[0])
		case len(defined.Tools) == 0 && defined.Unavailable == "": // a Run records a forbidden server in this way
			errs[i] = ondemand.Forbidden(policy.ErrServerClosed)
		}
	}
	return errs
}

// logIn connects a server. It reports false if the case has no tools for it, as when the recorded user never connected it.
func (s *Simulation) logIn(alias string) bool {
	if defined, _ := s.server(alias); len(defined.Tools) == 0 {
		return false
	}
	s.loggedIn.Store(alias, true)
	return true
}

func (s *Simulation) server(alias string) (_ evalcase.Server, found bool) {
	i := slices.IndexFunc(s.Servers, func(server evalcase.Server) bool { return server.Name == alias })
	if i < 0 {
		return evalcase.Server{}, false
	}
	return s.Servers[i], true
}
