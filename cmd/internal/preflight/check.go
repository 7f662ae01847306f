package preflight

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// Result is the outcome for one file.
type Result struct {
	Path string
	// Version is the hash of a valid Spec, and "" for a configuration or a case.
	Version string
	// Err is set if the file is invalid.
	Err error
	// Conflicts lists why a valid Spec cannot work with the configuration.
	Conflicts []string
	// Notes lists what individual tenants do not permit in a Spec, or what a configuration redacts.
	Notes []string
}

// Report is the outcome of [Check].
type Report struct {
	Results  []Result
	Warnings []string
	// SingleSpec is set if the only path was a Spec.
	SingleSpec bool
}

// Options configures [Check].
type Options struct {
	// Config is the configuration that Specs are checked against. If it is "", that is the only configuration among the
	// paths, or DefaultConfig if there is none.
	Config string
	// DefaultConfig may be "". Its errors and its conflicts with a Spec are only warnings, because the Spec may be meant
	// for another deployment.
	DefaultConfig string
	// Connect reads the stored policies and Specs from PostgreSQL. Those in a SQLite file are always read.
	Connect bool
	// Host holds the program's tools. If it has any, a Spec may name no others.
	Host deployment.Host
	// Start, if not nil, starts a runtime that lists the servers' tools for the Scope that it returns. Its deployment is nil if
	// there is no configuration. Without Start, only the tools in the pins file are known.
	Start func(context.Context, *deployment.Deployment) (*deployment.Runtime, messages.Scope, error)
}

type checker struct {
	Report
	options Options
	// implicit means that the Specs are checked against Options.DefaultConfig.
	implicit bool
	// seen holds the absolute paths of the files that need no further check.
	seen map[string]bool
	// roots holds the valid Specs, and specs also those of their sub-agents.
	roots, specs []spec.Version
	// files holds those of roots that the user has asked to check.
	files []specFile
	unset []unsetSecrets
}

func (c *checker) warn(format string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf(format, args...))
}

// visit reports whether a path is new.
func (c *checker) visit(path string) bool {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	seen := c.seen[path]
	c.seen[path] = true
	return !seen
}

// Check validates files and directories.
func Check(ctx context.Context, paths []string, options Options) Report {
	inputs := collect(paths...)
	c := checker{options: options, seen: map[string]bool{}}
	c.SingleSpec = len(inputs) == 1 && !inputs[0].listed && inputs[0].kind != deployment.ConfigFile && inputs[0].kind != deployment.CaseFile
	deployed := c.checkConfigs(inputs, options.Config)
	if deployed != nil && deployed.Config.Specs != "" {
		c.checkPublished(deployed)
	}
	for _, in := range inputs {
		if c.visit(in.path) || c.SingleSpec {
			c.checkSpec(in, deployed)
		}
	}
	c.checkUnsetSecrets()
	if len(c.Results) == 0 {
		c.Results = []Result{{Err: errors.New("found no Spec or configuration; create them with: runtime init")}}
	}
	if deployed != nil && !c.hasInvalidFile() {
		found := c.checkStore(ctx, deployed, options.Connect)
		c.warnAboutRules(deployed.Config, found)
		c.warnAboutMisspelledTenants(deployed.Config, found)
		c.checkPins(deployed, found)
	}
	if options.Start != nil && !c.hasInvalidFile() {
		c.compareWithServers(ctx, deployed)
	}
	return c.Report
}

func (c *checker) checkPins(d *deployment.Deployment, found stored) {
	pinned, err := d.PinsToEdit()
	if err != nil { // there are no pins, or checkConfig has reported their file
		return
	}
	c.warnAboutMovedServers(pinned, found)
	if c.options.Start == nil {
		c.compareWithPins(d, pinned, found)
	}
}

func (c *checker) hasInvalidFile() bool {
	return slices.ContainsFunc(c.Results, func(r Result) bool { return r.Err != nil })
}

// checkConfigs returns the deployment that Specs are checked against, or nil.
func (c *checker) checkConfigs(inputs []input, configFile string) *deployment.Deployment {
	var deployments []*deployment.Deployment
	if configFile != "" {
		inputs = append([]input{{path: configFile, kind: deployment.ConfigFile}}, inputs...)
	}
	for _, in := range inputs {
		if in.kind == deployment.ConfigFile && c.visit(in.path) {
			deployed, err := c.checkConfig(in.path)
			result := Result{Path: in.path, Err: err}
			if deployed != nil && !c.onlySpecs() {
				result.Notes = append(missingFileNotes(deployed), redactionNotes(deployed.Config)...)
			}
			c.Results = append(c.Results, result)
			deployments = append(deployments, deployed)
		}
	}
	if configFile != "" || len(deployments) == 1 {
		return deployments[0]
	}
	if len(deployments) > 1 {
		c.warn("found %d configurations; select one with --config to check Specs against it", len(deployments))
	} else if c.options.DefaultConfig != "" {
		return c.loadDefaultConfig()
	}
	return nil
}

// loadDefaultConfig returns nil if the file is unusable.
func (c *checker) loadDefaultConfig() *deployment.Deployment {
	c.implicit = true
	d, err := c.checkConfig(c.options.DefaultConfig)
	if err != nil {
		c.warn("the Specs were not checked against %s: %v", c.options.DefaultConfig, err)
		return nil
	}
	return d
}

// onlySpecs reports whether the configuration is read only to check the given Specs against it.
func (c *checker) onlySpecs() bool { return c.SingleSpec || c.implicit }

func (c *checker) checkConfig(path string) (*deployment.Deployment, error) {
	d, err := c.options.Host.LoadCheckout(path)
	if err != nil {
		return nil, err
	}
	for _, file := range d.Files() {
		c.visit(file)
	}
	if _, err := d.Policy(); err != nil {
		return nil, d.Errorf("%v", err)
	}
	c.Warnings = append(c.Warnings, d.SecretWarnings()...)
	// The author of a Spec need not have the deployment's tokens file or model keys.
	if err := c.checkSecrets(d); err != nil || c.onlySpecs() {
		return d, err
	}
	if err := d.CheckTokenKey(); err != nil {
		return d, err
	}
	if err := d.CheckContentKey(); err != nil && !d.LacksSecretsFile {
		return d, err
	}
	if _, err := d.Pins(); err != nil {
		return d, err
	}
	c.Warnings = append(c.Warnings, StorageWarnings(d.Config)...)
	c.warnAboutWebhooks(d)
	c.Warnings = append(c.Warnings, LauncherWarnings(d.Config)...)
	c.Warnings = append(c.Warnings, RoleWarnings(d.Config)...)
	if _, _, err := d.Models(); err != nil {
		c.warn("%v", err)
	}
	if http := d.Config.HTTP; http != nil && http.Tokens != "" && !lacksTokensFile(d) {
		return d, access.NewTokens(http.Tokens).Check()
	}
	return d, nil
}

// checkPublished checks the Specs that "runtime serve" would load. If the user asked to check only other Specs,
// it only loads them, so that a rule that matches one of them is not reported as unused.
func (c *checker) checkPublished(d *deployment.Deployment) {
	_, err := d.LoadSpecs(func(version spec.Version) error {
		c.roots = append(c.roots, version)
		c.specs = append(c.specs, version.Tree()...)
		return nil
	})
	if c.onlySpecs() {
		return
	}
	for _, in := range collect(d.Config.Specs) {
		exists := in.listed || in.err == nil
		if exists && in.kind != deployment.ConfigFile && c.visit(in.path) {
			c.checkSpec(in, d)
		}
	}
	if err != nil && !c.hasInvalidFile() {
		c.Results = append(c.Results, Result{Path: d.Config.Specs, Err: err})
	}
}

func (c *checker) checkSpec(in input, d *deployment.Deployment) {
	result := Result{Path: in.path, Err: in.err}
	switch {
	case in.listed && (in.kind == deployment.ClientFile || in.kind == deployment.OtherFile):
		c.warn("skipped %s, which is neither a Spec nor a configuration", in.path)
		return
	case in.kind == deployment.ClientFile:
		result.Err = fmt.Errorf("%s is an MCP client's server list, not a Spec; import it with: runtime init --from %[1]s", in.path)
	case in.kind == deployment.CaseFile:
		var parsed *eval.Case
		parsed, result.Err = eval.Parse(in.path, in.data)
		if result.Err == nil {
			c.Warnings = append(c.Warnings, parsed.Warnings()...)
		}
	case in.err == nil:
		result.Err = c.parseSpec(in, d, &result)
	}
	c.Results = append(c.Results, result)
}

func (c *checker) parseSpec(in input, d *deployment.Deployment, result *Result) error {
	version, err := deployment.ParseSpec(in.path, in.data)
	if err != nil {
		return err
	}
	result.Version = version.Hash()
	c.files = append(c.files, specFile{in.path, version})
	c.roots = append(c.roots, version)
	c.specs = append(c.specs, version.Tree()...)
	for _, pasted := range policy.PastedSecrets(version) {
		c.warn("%s: %s", in.path, pasted.Warning())
	}
	for _, warning := range version.Warnings() {
		c.warn("%s: %s", in.path, warning)
	}
	for _, member := range members("", version, 0) {
		c.warnAboutSpec(strings.TrimSuffix(in.path+": "+member.prefix, ": "), member.Spec)
		c.suggestOnDemand(in.path+": "+member.prefix, member.MCPServers)
		if member.prefix != "" && member.ClientTools {
			c.warn("%s: %sclient_tools has no effect in a sub-agent, which never gets the caller's tools; offer them on an MCP server", in.path, member.prefix)
		}
	}
	result.Conflicts = missingHostTools(version, c.options.Host.ToolNames())
	if d == nil {
		return nil
	}
	c.warnAboutWebSearch(in.path, version, d.Config)
	found, err := checkPolicy(version, d)
	for _, conflict := range slices.Compact(found.conflicts) {
		if c.implicit {
			c.warn("%s cannot work with %s: %s", in.path, c.options.DefaultConfig, conflict)
		} else {
			result.Conflicts = append(result.Conflicts, conflict)
		}
	}
	result.Notes = found.notes
	return err
}

// suggestOnDemand warns if a user would have to log in to several optional servers before their first answer.
func (c *checker) suggestOnDemand(prefix string, servers []spec.Server) {
	var names []string
	for _, server := range servers {
		if server.UsesLogin() && server.Optional && !server.OnDemand {
			names = append(names, server.Name)
		}
	}
	if len(names) > 1 {
		c.warn("%severy user must log in to all of the optional servers %s; set on_demand: true on them, so that users connect only those that they need",
			prefix, strings.Join(names, ", "))
	}
}

// missingHostTools describes the host tools of a Spec that are not registered. A command without any cannot tell,
// because another program may run the Spec.
func missingHostTools(version spec.Version, registered []string) (conflicts []string) {
	for _, member := range members("", version, 0) {
		for _, name := range member.Tools {
			if len(registered) > 0 && !slices.Contains(registered, name) {
				conflicts = append(conflicts, fmt.Sprintf("%sthis program has no host tool %q; it has %s", member.prefix, name, strings.Join(registered, ", ")))
			}
		}
	}
	return conflicts
}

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

// redactionNotes names the variables of each launcher whose values are redacted. Whether a literal is a secret is a guess,
// and a wrong one would otherwise show only as "[redacted]" in a result.
func redactionNotes(deployed config.Config) (notes []string) {
	for _, name := range keys(deployed.Launchers) {
		if variables := stdio.RedactedVariables(deployed.Launchers[name]); len(variables) > 0 {
			notes = append(notes, fmt.Sprintf("launcher %q: results show [redacted] for %s; set redact: false on a value that is no secret",
				name, strings.Join(variables, ", ")))
		}
	}
	return notes
}

// StorageWarnings names the directories of stdio servers that all nodes of a cluster must share.
func StorageWarnings(c config.Config) (warnings []string) {
	if c.Cluster == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(c.Launchers)) {
		warn := func(what, path string) {
			warnings = append(warnings, fmt.Sprintf("launcher %q: %s %s needs shared storage in a cluster; "+
				"otherwise a server loses its files when its connection moves to another node", name, what, path))
		}
		if home := c.Launchers[name].Home; home != "" {
			warn("the home directory", home)
		}
		for _, mount := range c.Launchers[name].Mounts {
			if mount.Writable {
				warn("the writable mount", mount.Source)
			}
		}
	}
	return warnings
}

// input is a file to check. It is read once, because it may be a pipe.
type input struct {
	path string
	data []byte
	err  error
	kind deployment.FileKind
	// listed is set for a file that was found in a directory.
	listed bool
}

func read(path string, listed bool) input {
	data, err := deployment.ReadFile(path, "the Spec")
	return input{path: path, data: data, err: err, kind: deployment.Classify(data), listed: listed}
}

// collect reads files, and the YAML and JSON files directly inside directories.
func collect(paths ...string) []input {
	var inputs []input
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			inputs = append(inputs, read(path, false))
			continue
		}
		entries, err := os.ReadDir(path)
		if err != nil {
			inputs = append(inputs, input{path: path, err: fmt.Errorf("cannot list the directory: %w", err)})
		}
		for _, entry := range entries {
			if !entry.IsDir() && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(entry.Name())) {
				inputs = append(inputs, read(filepath.Join(path, entry.Name()), true))
			}
		}
	}
	return inputs
}
