// Package programlimits lets the built-in sandbox report its limits for the description of run_code, without a public method.
package programlimits

import "github.com/psych-systems/psych-go/sandbox"

// Of returns the limits of a sandbox, and whether they are known. A program links package bubblewrap only if it uses that
// sandbox, so that package replaces this function when it is initialized.
var Of = func(sandbox.Sandbox) (sandbox.Limits, bool) { return sandbox.Limits{}, false }
