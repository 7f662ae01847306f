package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/internal/base/release"
)

// commandPackage is the main package of the unextended command.
const commandPackage = "github.com/psych-systems/psych-go/cmd/runtime"

func (p *program) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "version",
		Short:             "Print the version of this program",
		Example:           "  runtime version",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		Run:               func(*cobra.Command, []string) { fmt.Fprintf(p.out, "runtime version %s\n", version()) },
	}
}

// version returns a text such as "0.5.0+dev (commit 1a2b3c4d5e6f), go1.27.0".
func version() string {
	text := release.Version()
	if info, ok := debug.ReadBuildInfo(); ok {
		text += describeBuild(info)
	}
	return text + ", " + runtime.Version()
}

// describeBuild returns the commit and, for a program that extends the command, its package. The commit is then the
// program's.
func describeBuild(info *debug.BuildInfo) string {
	var details []string
	if info.Path != commandPackage {
		details = append(details, "in "+info.Path)
	}
	for _, setting := range info.Settings {
		if setting.Key == "vcs.revision" {
			details = append(details, fmt.Sprintf("commit %.12s", setting.Value))
		}
	}
	if details == nil {
		return ""
	}
	return " (" + strings.Join(details, ", ") + ")"
}
