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

	"github.com/psych-systems/psych-go/config"
	"github.com/psych-systems/psych-go/spec"
)

// The names of the generated files.
const (
	SpecFile    = "agent.yaml"
	ConfigFile  = "runtime.yaml"
	SecretsFile = "secrets.yaml"
)

// Project describes the files to generate.
type Project struct {
	// Model is the model ID, and Tenant the owner of the imported secrets and launchers.
	Model, Tenant string
	// Notes lists what the user must know or do after an import.
	Notes []string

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
	return render("The agent's Spec. Validate it with: runtime check .", mapping{
		{"name", "agent"},
		{"instructions", "You are a helpful assistant. Use your tools when they help."},
		{"model", p.Model},
		{"mcp_servers", servers},
	})
}

func (p *Project) config() []byte {
	file := mapping{
		{"model", mapping{
			{"api", config.APIOpenAI},
			{"base_url", "${OPENAI_BASE_URL:-https://api.openai.com/v1}"},
			{"credential", "OPENAI_API_KEY"},
		}},
		{"store", "sqlite:psych.db"},
		{"token_store", "sqlite:tokens.db"},
		{"secrets", mapping{{"file", SecretsFile}, {"environment", true}, {"identity_key", "identity-key"}, {"token_key", "token-key"}}},
	}
	comment := "The deployment's configuration. Values may refer to environment variables."
	var launchers mapping
	var granted, networks []string
	var plainHTTP bool
	for _, s := range p.servers {
		networks, plainHTTP = append(networks, s.networks...), plainHTTP || s.plainHTTP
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
		{"*", mapping{{"*", mapping{{"identity-key", rand.Text()}, {"token-key", rand.Text()}}}}},
		{p.Tenant, mapping{{"*", own}}},
	})
}

// Write creates the files in dir. It never changes an existing file, and removes the files
// that it created if it fails.
func (p *Project) Write(dir string) error {
	files := map[string][]byte{SpecFile: p.spec(), ConfigFile: p.config(), SecretsFile: p.secrets()}
	if _, err := spec.Parse(SpecFile, files[SpecFile]); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	if _, err := os.Lstat(filepath.Join(dir, ".gitignore")); err == nil {
		p.Notes = append(p.Notes, "make sure that .gitignore lists "+SecretsFile+", psych.db* and tokens.db*")
	} else {
		files[".gitignore"] = []byte(SecretsFile + "\npsych.db*\ntokens.db*\n")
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
	return nil
}

func (p *Project) mode(name string) fs.FileMode {
	if name == SecretsFile || slices.ContainsFunc(p.servers, func(s *server) bool { return s.sensitiveFile == name }) {
		return 0o600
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
	_, err = file.Write(content)
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
