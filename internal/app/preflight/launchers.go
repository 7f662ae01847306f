package preflight

import (
	"fmt"

	"github.com/psych-systems/psych-go/config"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
)

// LauncherWarnings describes the launchers that cannot start on this machine.
func LauncherWarnings(deployed config.Config) (warnings []string) {
	for _, name := range keys(deployed.Launchers) {
		if err := stdio.CheckProgram(deployed.Launchers[name]); err != nil {
			warnings = append(warnings, fmt.Sprintf("launcher %q cannot start: %v", name, err))
		}
	}
	return warnings
}
