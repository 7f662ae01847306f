package service

import (
	"context"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
)

// warnAboutKeys reports the stored data that needs a former or missing key. It runs in the background, because a large
// token store would delay the start.
func (s *Service) warnAboutKeys(ctx context.Context) {
	if warnings, err := s.deployed.ContentKeyWarnings(ctx); err == nil {
		s.options.Warn(warnings)
	}
	if counts, err := s.deployed.CountKeys(ctx); err == nil { // an unusable store or key is reported where it is used
		s.options.Warn(deployment.KeyWarnings(counts))
	}
}
