package preflight

import (
	"fmt"

	"github.com/psych-systems/psych-go/config"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
)

// LauncherWarnings describes the launchers that cannot start on this machine, that hide files by mistake, or that have
// a secret in place of its name.
func LauncherWarnings(deployed config.Config) (warnings []string) {
	for _, name := range keys(deployed.Launchers) {
		if err := stdio.CheckProgram(deployed.Launchers[name]); err != nil {
			warnings = append(warnings, fmt.Sprintf("launcher %q cannot start: %v", name, err))
		}
		for _, hidden := range stdio.HiddenFiles(deployed.Launchers[name]) {
			warnings = append(warnings, fmt.Sprintf("launcher %q: %s", name, hidden))
		}
		env := deployed.Launchers[name].Env
		for _, variable := range keys(env) {
			if secretname.LooksLikeValue(env[variable].Credential) {
				warnings = append(warnings, fmt.Sprintf("launcher %q: the credential of %s looks like a secret's value; move it to the secrets file, and give its name here", name, variable))
			}
		}
	}
	return warnings
}
