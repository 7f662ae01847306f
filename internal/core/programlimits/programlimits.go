// Package programlimits lets the built-in sandbox report its limits for the description of run_code, without a public method.
package programlimits

import "github.com/psych-systems/psych-go/sandbox"

// Reporter is embedded by a sandbox whose limits [Of] returns.
type Reporter struct{ limits sandbox.Limits }

// Report returns a Reporter of the given limits.
func Report(limits sandbox.Limits) Reporter { return Reporter{limits} }

func (r *Reporter) reported() sandbox.Limits { return r.limits }

// Of returns the limits of a sandbox, and whether it reports them.
func Of(box sandbox.Sandbox) (sandbox.Limits, bool) {
	reporter, ok := box.(interface{ reported() sandbox.Limits })
	if !ok {
		return sandbox.Limits{}, false
	}
	return reporter.reported(), true
}
