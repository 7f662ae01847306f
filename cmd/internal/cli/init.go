package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/scaffold"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/net/httppool"
	"github.com/psych-systems/psych-go/schemas"
)

func (p *program) initCommand() *cobra.Command {
	project := &scaffold.Project{Tenant: localTenant}
	var from, provider string
	cmd := &cobra.Command{
		Use:   "init [DIRECTORY]",
		Short: "Create a Spec, a configuration and a secrets file",
		Long: `Create agent.yaml, runtime.yaml and secrets.yaml, by default in the current directory.
If any of them exists, nothing is written. It also creates tokens.yaml and .gitignore, unless
they exist. tokens.yaml receives the hash of an access token for runtime serve, and the
token is printed once. .gitignore lists the files that must not be committed.

Without --provider, a well-known --model selects the provider. Without either, the first of
OPENAI_API_KEY, ANTHROPIC_API_KEY, GEMINI_API_KEY, OPENROUTER_API_KEY and GOOGLE_API_KEY
that is set does.

With --from, import the MCP servers of a Claude, Cursor or VS Code configuration. Its
commands run without a sandbox, as they do in those clients, so import only files that
you trust.`,
		Example: `  runtime init
  runtime init --provider anthropic
  runtime init support --from .vscode/mcp.json`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			return p.initProject(project, cmp.Or(cmp.Or(args...), "."), from, provider)
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "import the servers in an MCP client's JSON `FILE`")
	cmd.Flags().StringVar(&project.Model, "model", "", "the model `ID` for the Spec (default: one of the provider's)")
	cmd.Flags().StringVar(&provider, "provider", "", "the `NAME` of the model's provider: "+strings.Join(scaffold.ProviderNames(), ", "))
	_ = cmd.RegisterFlagCompletionFunc("provider", cobra.FixedCompletions(scaffold.ProviderNames(), cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.MarkFlagFilename("from", "json", "jsonc")
	return cmd
}

func (p *program) initProject(project *scaffold.Project, dir, from, provider string) error {
	if from != "" {
		data, err := deployment.ReadFile(from, "the file")
		if err != nil {
			return err
		}
		if err := project.Import(from, data); err != nil {
			return err
		}
	}
	reason, err := project.ChooseProvider(provider, os.Getenv)
	if err != nil {
		return err
	}
	if err := project.Write(dir); err != nil {
		return err
	}
	for _, note := range project.Notes {
		p.note("%s", note)
	}
	if advice := httppool.ProxyAdvice(); advice != "" {
		p.note("%s", advice)
	}
	last := len(project.Created) - 1
	fmt.Fprintf(p.out, "Created %s and %s.\n", strings.Join(project.Created[:last], ", "), project.Created[last])
	if reason != "" {
		reason = ", " + reason + "; --provider selects another"
	}
	fmt.Fprintf(p.out, "The agent uses %s through %s%s.\n", terminal.Printable(project.Model), project.Provider.Title, reason)
	if servers := project.Servers(); len(servers) > 0 {
		fmt.Fprintf(p.out, "Imported %s: %s.\n", units.Plural(len(servers), "server"), strings.Join(servers, ", "))
	}
	if dir == "." {
		dir = "this directory"
	}
	var missingKey string
	if key := project.Provider.Key; os.Getenv(key) == "" {
		missingKey = key
	}
	fmt.Fprintf(p.out, "Next, in %s, run the agent once, or serve its API and web console on this machine:\n\n%s\n"+
		"With --watch, your edits to %s apply as soon as you save them.\n", terminal.Printable(dir), nextCommands(runtime.GOOS, missingKey), scaffold.SpecFile)
	if token := project.Token.Reveal(); token != "" {
		fmt.Fprintf(p.out, "\nSign in to the console with this token. It is shown only once; %s has its hash.\n\n  %s\n", scaffold.TokensFile, token)
	}
	return nil
}

// nextCommands returns the commands that start a new project: for PowerShell if system is "windows", and otherwise for a
// Unix shell. missingKey is the environment variable that the user must still set, or "".
func nextCommands(system, missingKey string) string {
	const run = `runtime run --input "What can you do?"`
	const serve = "runtime serve --watch"
	switch {
	case missingKey == "":
		return fmt.Sprintf("  %s\n  %s\n", run, serve)
	case system == "windows":
		return fmt.Sprintf("  $env:%s = \"...\"\n  %s\n  %s\n", missingKey, run, serve)
	default:
		return fmt.Sprintf("  %s=... %s\n  %s=... %s\n", missingKey, run, missingKey, serve)
	}
}

func (p *program) schemaCommand() *cobra.Command {
	return &cobra.Command{
		Use:       "schema spec|config|case",
		Short:     "Print the JSON Schema of a Spec, a configuration or a case, for editors",
		Example:   "  runtime schema spec > spec.schema.json",
		ValidArgs: []string{"spec", "config", "case"},
		Args:      cobra.MatchAll(exactlyOne("spec, config or case"), cobra.OnlyValidArgs),
		RunE: func(_ *cobra.Command, args []string) error {
			_, err := io.WriteString(p.out, map[string]string{"spec": schemas.Spec, "config": schemas.Config, "case": schemas.Case}[args[0]])
			return err
		},
	}
}
