package scaffold

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/base/privatefile"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// The names of the generated files.
const (
	SpecFile    = "agent.yaml"
	ConfigFile  = "runtime.yaml"
	SecretsFile = "secrets.yaml"
	TokensFile  = "tokens.yaml"
)

// address is where the generated configuration serves the API and the console.
const address = "127.0.0.1:${PSYCH_PORT:-8080}"

// owner is the principal of both the printed token and the commands, so that they see the same memory and schedules.
const owner = "owner"

// Project describes the files to generate.
type Project struct {
	// Model is the model ID, and Tenant the owner of the imported secrets and launchers.
	Model, Tenant string
	// Provider serves the model. [Project.ChooseProvider] sets it.
	Provider Provider
	// Notes lists what the user must know or do.
	Notes []string
	// Token signs in to the console and the API. Write sets it, unless the directory already has a tokens file.
	Token secret.Text
	// Created lists the names of the files that Write has created, sorted.
	Created []string

	servers []*server
}

// Servers returns the aliases of the imported servers.
func (p *Project) Servers() []string {
	var aliases []string
	for _, s := range p.servers {
		aliases = append(aliases, s.alias)
	}
	return aliases
}

func (p *Project) spec() []byte {
	servers := []mapping{}
	for _, s := range p.servers {
		servers = append(servers, s.spec)
	}
	zone := machineZone()
	if zone == "" {
		zone = "UTC"
		p.Notes = append(p.Notes, "this machine's time zone is unknown; set time_zone in "+SpecFile+" to a name such as Europe/Berlin")
	}
	return render("The agent's Spec. Validate it with: runtime check .", mapping{
		{"name", "agent"},
		{"instructions", "You are a helpful assistant. Use your tools when they help."},
		{"context", []string{"time"}},
		{"time_zone", zone},
		{"model", p.Model},
		{"limits", mapping{{"wrap_up", true}}},
		{"mcp_servers", servers},
	})
}

func (p *Project) config() []byte {
	file := mapping{
		{"model", p.Provider.endpoint(p.Model)},
		{"store", "sqlite:psych.db"},
		{"secrets", mapping{{"file", SecretsFile}, {"environment", true}, {"identity_key", "identity-key"}, {"token_key", "token-key"}}},
		{"specs", SpecFile},
		{"default_scope", p.Tenant + "/" + owner},
		{"http", mapping{{"listen", address}, {"public_url", "http://" + address}, {"tokens", TokensFile}}},
	}
	comment := "The deployment's configuration. Values may refer to environment variables."
	var launchers mapping
	var granted, networks []string
	var plainHTTP bool
	for _, s := range p.servers {
		networks = append(networks, s.networks...)
		plainHTTP = plainHTTP || s.plainHTTP
		if s.launcher != nil {
			launchers.add(s.alias, s.launcher)
			granted = append(granted, s.alias)
		}
	}
	slices.Sort(networks)
	file.add("egress", mapping{{"allow_cidrs", slices.Compact(networks)}, {"allow_http", plainHTTP}})
	if len(launchers) > 0 {
		file.add("timeouts", mapping{{"connect", "2m"}}) // npx and uvx download on first use
		file.add("launchers", launchers)
		file.add("tenants", mapping{{p.Tenant, mapping{{"launchers", granted}}}})
		comment += "\n# A launcher with sandbox: false can access your files and is outside the egress policy."
	}
	return render(comment, file)
}

func (p *Project) secrets() []byte {
	var own mapping
	for _, s := range p.servers {
		own = append(own, s.secrets...)
	}
	return render(`Secrets by tenant, principal and name. Tenant "*" is the process. Do not commit this file.`, mapping{
		{"*", mapping{{"*", mapping{{"identity-key", rand.Text()}, {"token-key", rand.Text() + rand.Text()}}}}},
		{p.Tenant, mapping{{"*", own}}},
	})
}

// newToken sets p.Token and returns a tokens file that gives it every role.
func (p *Project) newToken() []byte {
	var digest string
	p.Token, digest = access.New()
	return fmt.Appendf(nil, "# The hashes of the API's access tokens. Add one with: runtime token --into %s\n"+
		"- {sha256: %q, tenant: %s, principal: %s, roles: [operator, approver, admin]}\n", TokensFile, digest, scalar(p.Tenant), owner)
}

// Write creates the files in dir. It changes no existing file, except that it appends to .gitignore. If it fails, it
// removes the files that it created.
func (p *Project) Write(dir string) error {
	files := map[string][]byte{SpecFile: p.spec(), ConfigFile: p.config(), SecretsFile: p.secrets()}
	if _, err := spec.Parse(SpecFile, files[SpecFile]); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	if _, err := os.Lstat(filepath.Join(dir, TokensFile)); err == nil {
		p.Notes = append(p.Notes, "the existing "+TokensFile+" lists who may sign in to the console")
	} else {
		files[TokensFile] = p.newToken()
	}
	_, err := os.Lstat(filepath.Join(dir, ignoreFile))
	hasIgnoreFile := err == nil
	if !hasIgnoreFile {
		files[ignoreFile] = []byte(strings.Join(p.privateFiles(), "\n") + "\n")
	}
	names := slices.Sorted(maps.Keys(files))
	for i, name := range names {
		if err := create(filepath.Join(dir, name), files[name], p.mode(name)); err != nil {
			for _, created := range names[:i] {
				err = errors.Join(err, os.Remove(filepath.Join(dir, created)))
			}
			return err
		}
	}
	if hasIgnoreFile {
		p.extendIgnoreFile(filepath.Join(dir, ignoreFile))
	}
	p.Created = names
	return nil
}

const privateMode fs.FileMode = 0o600

func (p *Project) mode(name string) fs.FileMode {
	if name == SecretsFile || name == TokensFile || slices.ContainsFunc(p.servers, func(s *server) bool { return s.sensitiveFile == name }) {
		return privateMode
	}
	return 0o644
}

func create(path string, content []byte, mode fs.FileMode) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists, so nothing was written; choose another directory with: runtime init DIRECTORY", path)
	}
	if err != nil {
		return err
	}
	if mode == privateMode {
		err = privatefile.Restrict(path)
	}
	if err == nil {
		_, err = file.Write(content)
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
