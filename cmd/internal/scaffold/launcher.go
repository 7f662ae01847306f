package scaffold

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/envref"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/base/yamlinput"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/launcher"
)

// inherited lists the variables that npx, uvx and docker need. A launcher receives those
// that are set during the import.
var inherited = []string{
	"HOME", "USERPROFILE", "APPDATA", "LOCALAPPDATA", "DOCKER_HOST", "HTTPS_PROXY", "NO_PROXY", "NODE_EXTRA_CA_CERTS",
	"SSL_CERT_FILE", "npm_config_registry", "NPM_CONFIG_REGISTRY", "UV_INDEX_URL", "UV_DEFAULT_INDEX",
}

// convertLocal defines a launcher. It has no sandbox, because a client's file does not
// specify which files and hosts the command needs.
func (s *server) convertLocal(from clientServer) {
	dir := within(s.workspace, s.resolved("cwd", from.Cwd))
	s.spec.add("transport", "stdio")
	s.spec.add("launcher", s.alias)
	command := s.command(from, dir)
	s.launcher = mapping{
		{"command", command}, {"optional", true}, {"wait_for_start", true}, {"sandbox", false},
		{"dir", envref.Escape(dir)}, {"env", s.environment(from)},
	}
	s.checkProgram(command[0], string(from.Env["PATH"]))
	s.note("its launcher has sandbox: false, so it can access your files and is outside the egress policy; review it in %s", ConfigFile)
}

// checkProgram adds a note if a program is not installed. path is the server's own PATH, or "".
func (s *server) checkProgram(program, path string) {
	program, programErr := envref.Expand(program, os.LookupEnv)
	path, pathErr := envref.Expand(s.template(cmp.Or(path, "${PATH:-}")), os.LookupEnv)
	if programErr != nil || pathErr != nil {
		return // the unset variable has its own note
	}
	config := launcher.Config{Command: []string{program}, Sandbox: new(false), Env: map[string]launcher.Value{"PATH": {Value: path}}}
	if err := stdio.CheckProgram(config); err != nil {
		s.note("it cannot start: %v; until you install it, the agent runs without this server", err)
	}
}

// within resolves path against dir, or against the home directory if it starts with "~/".
func within(dir, path string) string {
	if home, err := os.UserHomeDir(); err == nil && (path == "~" || strings.HasPrefix(filepath.ToSlash(path), "~/")) {
		return filepath.Join(home, path[1:])
	}
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// commandLine matches a program on PATH followed by unquoted arguments, which Cursor accepts.
var commandLine = regexp.MustCompile(`^[\w.-]+ [^"']+$`)

// scopedPackage matches the name of an npm package such as @modelcontextprotocol/server-memory, with an optional version.
var scopedPackage = regexp.MustCompile(`^@[a-z0-9-]+/[a-z0-9.-]+(@[\w.^~-]+)?$`)

func (s *server) command(from clientServer, dir string) []string {
	command := []string{from.Command}
	if commandLine.MatchString(from.Command) {
		command = strings.Fields(from.Command)
	}
	for _, arg := range from.Args {
		command = append(command, string(arg))
	}
	for i := 1; i < len(command); i++ {
		if argumentHasKey(command[i-1], command[i]) {
			s.hasKey = true
			s.sensitiveFile = ConfigFile
			s.note("an argument looks like a key, so git will ignore %s; to commit that file, move the key to env", ConfigFile)
		}
	}
	for i, word := range command {
		command[i] = s.template(word)
		isPublic := i == 0 || filepath.IsAbs(word) || scopedPackage.MatchString(word)
		if !isPublic && (secretName.MatchString(word) || opaqueWord.MatchString(word)) {
			s.sensitiveFile = ConfigFile
			s.note("its arguments are stored in %s and are not redacted; if one is a secret, move it to env", ConfigFile)
		}
	}
	if program := command[0]; filepath.Base(program) != program && !strings.HasPrefix(program, "${") {
		command[0] = within(envref.Escape(dir), program)
	}
	return command
}

func (s *server) environment(from clientServer) (env mapping) {
	templates := map[string]string{}
	if from.EnvFile != "" {
		path := within(s.workspace, s.resolved("envFile", from.EnvFile))
		copied, err := strictyaml.NewFile(path, "the envFile", parseEnvFile).Read()
		if err != nil {
			s.err = err
		}
		maps.Copy(templates, copied)
		s.note("the current values of its envFile were copied")
	}
	for name, value := range from.Env {
		templates[name] = s.template(string(value))
	}
	for _, name := range inherited {
		if _, own := templates[name]; !own && os.Getenv(name) != "" {
			env.add(name, "${"+name+":-}")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(templates)) {
		// A secret cannot be empty, so an optional variable stays in the configuration.
		if value := templates[name]; name == "PATH" || (envref.IsReference(value) && strings.HasSuffix(value, ":-}")) {
			env.add(name, value)
		} else {
			env.add(name, s.literalOrSecret(name, value))
		}
	}
	return env
}

var assignment = regexp.MustCompile(`^(?:export +)?(\w+) *=(?: *"([^"\\]*)"| *'([^']*)'| *([^"'# ].*?)?)(?:\s+#.*)?$`)

// parseEnvFile parses a dotenv file and returns each variable's value in the syntax of package envref. It
// rejects escapes and multi-line values, on which dotenv dialects disagree.
func parseEnvFile(path string, data []byte) (map[string]string, error) {
	values := map[string]string{}
	for i, line := range strings.Split(string(yamlinput.Text(data)), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		parts := assignment.FindStringSubmatch(line)
		if parts == nil {
			return nil, fmt.Errorf("%s:%d: expected NAME=VALUE on one line, without escapes", path, i+1)
		}
		values[parts[1]] = parts[2] + envref.Escape(parts[3]) + strings.TrimSpace(parts[4])
	}
	return values, nil
}
