package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/api/report"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// connectTimeout is how long a probe may take in addition to the consent timeout.
const connectTimeout = time.Minute

func (p *program) probeCommand() *cobra.Command {
	var transport, credential, settings string
	var auth httpFlags
	cmd := &cobra.Command{
		Use:   "probe URL",
		Short: "Connect to an MCP server and list its tools",
		Long: `Connect to an MCP server and list its tools, using the same egress policy, credential
and scope as a Run. For a stdio server, the URL is stdio:LAUNCHER.

With --spec, the transport and all authentication settings come from the server with that
URL in the Spec or in one of its sub-agents. On a terminal, the command prompts for authorization if necessary.`,
		Example: `  runtime probe https://mcp.example.com/github
  runtime probe https://mcp.example.com/github --credential github-token --scope acme/ann --config runtime.yaml
  runtime probe https://mcp.example.com/records --spec support.yaml --config runtime.yaml`,
		Args:              exactlyOne("URL"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			target := engine.ProbeTarget{URL: args[0], Transport: messages.Transport(transport), Credential: credential}
			if err := auth.apply(cmd, &target); err != nil {
				return err
			}
			if settings != "" {
				var err error
				if target, err = targetFromSpec(settings, args[0]); err != nil {
					return err
				}
			}
			result, err := p.probe(cmd.Context(), target)
			if exitCode(err) == exitUsage {
				return err
			}
			found := report.ProbeOf(target, result, err)
			if p.asJSON {
				return cmp.Or(err, p.printJSON(found))
			}
			if err == nil {
				printProbed(p.out, found)
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&transport, "transport", string(messages.TransportHTTP), "http (Streamable HTTP), sse (the older HTTP+SSE) or a2a (a remote agent)")
	flags.StringVar(&credential, "credential", "", "the `NAME` of the credential to send (default: none)")
	flags.StringVar(&settings, "spec", "", "take the server's settings from the Spec in a `FILE`")
	flags.BoolVar(&p.asJSON, "json", false, "print JSON")
	auth.register(cmd)
	p.consentFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("spec", "transport")
	cmd.MarkFlagsMutuallyExclusive("spec", "credential")
	_ = cmd.MarkFlagFilename("spec", "yaml", "yml", "json")
	_ = cmd.RegisterFlagCompletionFunc("transport", cobra.FixedCompletions([]string{"http", "sse", "a2a"}, cobra.ShellCompDirectiveNoFileComp))
	return p.scoped(cmd)
}

// targetFromSpec returns the probe target for the server that has the given URL, in a Spec file or its sub-agents.
// The Spec's own server takes precedence. Several servers with that URL must connect in the same way.
func targetFromSpec(file, at string) (engine.ProbeTarget, error) {
	version, err := deployment.ReadSpec(file)
	if err != nil {
		return engine.ProbeTarget{}, err
	}
	canonical, err := messages.CanonicalAddress(at)
	if err != nil {
		return engine.ProbeTarget{}, err
	}
	var found []spec.Server
	for i, member := range version.Tree() {
		for _, server := range member.Spec().MCPServers {
			named, err := messages.CanonicalAddress(server.Address())
			if err == nil && named == canonical && !slices.ContainsFunc(found, func(other spec.Server) bool { return sameConnection(server, other) }) {
				found = append(found, server)
			}
		}
		if i == 0 && len(found) > 0 {
			break
		}
	}
	if len(found) != 1 {
		return engine.ProbeTarget{}, usageError(fmt.Sprintf("%s has %s with this URL; exactly one is required", file, units.Plural(len(found), "server")), nil)
	}
	return engine.ProbeTargetOf(found[0]), nil
}

// sameConnection reports whether two servers with one URL differ only in how an agent uses their tools.
func sameConnection(a, b spec.Server) bool {
	b.Name = a.Name
	b.URL = a.URL
	b.Allow = a.Allow
	b.Overrides = a.Overrides
	b.Optional = a.Optional
	b.OnDemand = a.OnDemand
	b.Description = a.Description
	b.Preload = a.Preload
	b.Resources = a.Resources
	return reflect.DeepEqual(a, b)
}

func (p *program) probe(ctx context.Context, target engine.ProbeTarget) (*engine.Probed, error) {
	if _, ok := messages.LauncherOf(target.URL); ok {
		target.Transport = messages.TransportStdio
	}
	scope, err := messages.ParseScope(p.scope)
	if err != nil {
		return nil, err
	}
	// Building a pool key validates the user's input.
	if _, err := messages.NewPoolKey(scope, target.URL, target.Transport, ""); err != nil {
		return nil, err
	}
	rt, err := p.start(ctx, false)
	if err != nil {
		return nil, err
	}
	defer rt.Shutdown()
	target.LogIn = p.interactive
	return p.probeWith(ctx, rt, scope, target)
}

// probeWith probes a server, and leaves a user at the terminal time to authorize it.
func (p *program) probeWith(ctx context.Context, rt *deployment.Runtime, scope messages.Scope, target engine.ProbeTarget) (*engine.Probed, error) {
	if p.interactive && target.OAuth != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, p.consentTimeout+connectTimeout)
		defer cancel()
	}
	return rt.Engine.Probe(ctx, scope, target)
}

func printProbed(out io.Writer, found report.Probe) {
	fmt.Fprintf(out, "%s speaks %s and lists %s\n", found.Server, terminal.Printable(found.ProtocolVersion), units.Plural(found.ToolCount, "tool"))
	if found.Grant != nil {
		fmt.Fprintln(out, terminal.Printable(found.Grant.String()))
	}
	for _, warning := range found.Warnings {
		fmt.Fprintln(out, "warning:", terminal.Printable(warning))
	}
	if found.ToolCount == 0 {
		return
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "\nTOOL\tCLASS\tDESCRIPTION\n")
	for _, tool := range found.Tools {
		fmt.Fprintf(table, "%s\t%s\t%s\n", terminal.Printable(tool.Name), tool.Class, truncate.Fit(terminal.Printable(tool.Description), 80))
	}
	_ = table.Flush()
}

// httpFlags holds the probe flags that correspond to a server's HTTP settings in a Spec.
type httpFlags struct {
	server           spec.Server
	scheme           string
	literals, secret []string
}

var httpFlagNames = []string{"credential-header", "credential-scheme", "header", "header-credential", "client-certificate", "client-key"}

func (f *httpFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.server.CredentialHeader, "credential-header", "", "the `HEADER` that carries the credential (default: Authorization)")
	flags.StringVar(&f.scheme, "credential-scheme", "", "the `SCHEME` before the credential (default: Bearer in Authorization, otherwise none)")
	flags.StringArrayVar(&f.literals, "header", nil, "send a literal `HEADER:VALUE` (repeatable)")
	flags.StringArrayVar(&f.secret, "header-credential", nil, "send a named secret, as `HEADER:NAME` (repeatable)")
	flags.StringVar(&f.server.ClientCertificate, "client-certificate", "", "the `NAME` of the secret that holds a PEM client certificate")
	flags.StringVar(&f.server.ClientKey, "client-key", "", "the `NAME` of the secret that holds its key, if separate")
	for _, name := range httpFlagNames {
		cmd.MarkFlagsMutuallyExclusive("spec", name)
	}
}

// apply adds the flags that were given to a target.
func (f *httpFlags) apply(cmd *cobra.Command, target *engine.ProbeTarget) error {
	if !slices.ContainsFunc(httpFlagNames, cmd.Flags().Changed) {
		return nil
	}
	if cmd.Flags().Changed("credential-scheme") {
		f.server.CredentialScheme = &f.scheme
	}
	f.server.Headers = map[string]spec.HeaderValue{}
	for i, text := range slices.Concat(f.literals, f.secret) {
		name, value, ok := strings.Cut(text, ":")
		if _, repeated := f.server.Headers[name]; !ok || repeated {
			return usageError("--header takes HEADER:VALUE and --header-credential takes HEADER:NAME, once for each header", nil)
		}
		value = strings.TrimSpace(value)
		if i < len(f.literals) {
			f.server.Headers[name] = spec.HeaderValue{Value: value}
		} else {
			f.server.Headers[name] = spec.HeaderValue{Credential: value}
		}
	}
	target.Settings = &f.server
	return nil
}
