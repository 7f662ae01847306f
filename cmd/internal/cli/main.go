package cli

import (
	"os"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/base/membudget"
)

// Main runs the command line of the process with a program's tools and policy, and exits.
func Main(host deployment.Host) {
	membudget.LimitGoRuntime()
	os.Exit(withReaper(func() int { return runCommandLine(host, os.Args[1:], os.Stdin, os.Stdout, os.Stderr) }))
}
