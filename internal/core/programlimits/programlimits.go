// Package programlimits lets a built-in sandbox report its limits without an exported method. A Run states them in the
// description of run_code.
package programlimits

import "github.com/psych-systems/psych-go/sandbox"

// Provider reports the limits of the sandbox that embeds it.
type Provider struct{ limits sandbox.Limits }

// Provide returns the Provider of a sandbox whose limits have their defaults filled in.
func Provide(limits sandbox.Limits) Provider { return Provider{limits} }

func (p Provider) provided() sandbox.Limits { return p.limits }

// Of returns the limits of a sandbox, and whether it embeds a [Provider].
func Of(box sandbox.Sandbox) (sandbox.Limits, bool) {
	provider, ok := box.(interface{ provided() sandbox.Limits })
	if !ok {
		return sandbox.Limits{}, false
	}
	return provider.provided(), true
}
