package modelcall

import (
	"cmp"
	"errors"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

// Outage is the error of a step that may succeed later.
type Outage struct {
	error
	// Dependency is what is unavailable: the model, or the secret source that holds its key.
	Dependency journal.Dependency
	Endpoint   string
	RetryAfter time.Duration
}

// Unwrap returns the underlying error. A Run that cannot wait for the outage to end fails with it.
func (o *Outage) Unwrap() error { return o.error }

// outageOf returns err as an Outage, or nil if err is permanent.
func outageOf(err error, endpoint string) *Outage {
	endpoint = cmp.Or(endpoint, "default")
	if errors.Is(err, secret.ErrUnavailable) {
		return &Outage{err, journal.DependencySecrets, endpoint, 0}
	}
	if unavailable, ok := errors.AsType[*model.Unavailable](err); ok {
		return &Outage{err, journal.DependencyModel, endpoint, unavailable.RetryAfter}
	}
	return nil
}
