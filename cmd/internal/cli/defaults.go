package cli

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/scaffold"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

const defaultInput = "What can you do?"

// specOrDefault accepts one Spec, or none in a directory that "runtime init" has set up.
func specOrDefault(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return exactlyOne("SPEC")(cmd, args)
	}
	if _, err := os.Stat(scaffold.SpecFile); err != nil {
		return usageError("SPEC is missing: pass a file, or create "+scaffold.SpecFile+" with: runtime init", err)
	}
	return nil
}

// selectSpec returns the Spec's path. The default is the file that "runtime init" creates.
func selectSpec(args []string) string {
	if len(args) > 0 {
		return args[0]
	}
	return scaffold.SpecFile
}

// scopeAndSpec returns the command's Scope, and the Spec that its arguments select.
func (p *program) scopeAndSpec(args []string) (scope messages.Scope, version spec.Version, err error) {
	if scope, err = messages.ParseScope(p.scope); err == nil {
		version, err = deployment.ReadSpec(selectSpec(args))
	}
	return scope, version, err
}

// configOrDefault returns config or, if config is "", the configuration file that "runtime init" creates,
// provided that the file exists.
func configOrDefault(config string) string {
	if _, err := os.Stat(scaffold.ConfigFile); err != nil {
		return config
	}
	return cmp.Or(config, scaffold.ConfigFile)
}

// askInput reads one line from a terminal, or all of a redirected standard input.
func (p *program) askInput(ctx context.Context) (string, error) {
	read := io.ReadAll
	if in, ok := p.in.(io.Writer); ok && terminal.IsTerminal(in) {
		fmt.Fprint(p.errs, "Input: ")
		read = func(r io.Reader) ([]byte, error) { return bufio.NewReader(r).ReadBytes('\n') }
	}
	input, err := p.readInput(ctx, read)
	if err == nil && strings.TrimSpace(input) == "" {
		p.note("no input was given, so the agent is asked %q", defaultInput)
		input = defaultInput
	}
	return input, err
}
