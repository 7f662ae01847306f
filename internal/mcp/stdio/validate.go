package stdio

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// sandboxHome is the home directory inside the sandbox.
const sandboxHome = "/run/home"

// systemPaths are visible in every sandbox, read-only. The rest of /usr is left out because
// containers often keep the application and its secrets in /usr/src or /usr/local/etc.
var systemPaths = []string{
	"/usr/bin", "/usr/lib", "/usr/lib64", "/usr/libexec", "/usr/share", "/usr/local/bin", "/usr/local/lib",
	"/bin", "/lib", "/lib64", "/etc/alternatives", "/etc/ld.so.cache",
}

// Normalize returns a deep copy of launchers in which host paths are absolute and every
// mount has a target. Relative paths are resolved against base.
func Normalize(launchers map[string]launcher.Config, base string) map[string]launcher.Config {
	if dir, err := filepath.Abs(base); err == nil {
		base = dir
	}
	absolute := func(name string) string {
		if name == "" || filepath.IsAbs(name) {
			return name
		}
		return filepath.Join(base, name)
	}
	launchers = maps.Clone(launchers)
	for name, c := range launchers {
		c.Command = slices.Clone(c.Command)
		c.Env = maps.Clone(c.Env)
		c.Mounts = slices.Clone(c.Mounts)
		c.Home = absolute(c.Home)
		c.Dir = absolute(c.Dir)
		c.Sandbox = new(c.Sandboxed())
		if len(c.Command) > 0 && filepath.Base(c.Command[0]) != c.Command[0] {
			c.Command[0] = absolute(c.Command[0])
		}
		for variable, value := range c.Env {
			if value.Redact != nil {
				value.Redact = new(*value.Redact)
				c.Env[variable] = value
			}
		}
		for i, mount := range c.Mounts {
			c.Mounts[i].Source = absolute(mount.Source)
			c.Mounts[i].Target = cmp.Or(mount.Target, c.Mounts[i].Source)
		}
		launchers[name] = c
	}
	return launchers
}

// Validate reports the problems of normalized launchers. Its messages never include a command argument or an
// environment value.
func Validate(launchers map[string]launcher.Config, found *strictyaml.Problems) {
	for _, name := range slices.Sorted(maps.Keys(launchers)) {
		c := launchers[name]
		at := strictyaml.Join("$.launchers", name)
		if _, err := messages.CanonicalAddress(messages.LauncherAddress(name)); err != nil {
			found.Add(at, "%v", err)
		}
		if len(c.Command) == 0 || c.Command[0] == "" {
			found.Add(at+".command", "command is required: a list of the program and its arguments")
		}
		validateEnv(at+".env", c.Env, found)
		validateMounts(at+".mounts", c, found)
		for _, root := range writableRoots(c) {
			if other := SharedPath(root, launchers); other != "" {
				found.Add(at, "the per-Scope directory %s overlaps %s, through which one Scope could reach another's files; move one of them", root, other)
			}
		}
	}
}

func validateEnv(at string, env map[string]launcher.Value, found *strictyaml.Problems) {
	for name, value := range env {
		switch at := strictyaml.Join(at, name); {
		case name == "" || strings.ContainsAny(name, "=\x00"):
			found.Add(at, `the name of an environment variable must not be empty or contain "="`)
		case value.Credential == "" && value.Redact != nil && *value.Redact:
			found.Add(at, "redact: true applies only to a credential; store the value as a secret, and name it in credential")
		case value.Credential == "":
		case value.Value != "":
			found.Add(at, "an environment variable has either a value or a credential, not both")
		case spec.CredentialFault(value.Credential) != "":
			found.Add(at, "credential %s", spec.CredentialFault(value.Credential))
		}
	}
}

func validateMounts(at string, c launcher.Config, found *strictyaml.Problems) {
	if len(c.Mounts) > 0 && !c.Sandboxed() {
		found.Add(at, "mounts require the sandbox; with sandbox: false, use home for per-Scope files")
	}
	for i, mount := range c.Mounts {
		at := strictyaml.Index(at, i)
		switch {
		case mount.Source == "":
			found.Add(at, "each mount requires a source")
		case !path.IsAbs(mount.Target):
			found.Add(at, "the target of a mount must be an absolute path")
		case contains(mount.Target, sandboxHome) || contains(sandboxHome, mount.Target):
			found.Add(at, "the target %s overlaps the home directory %s", mount.Target, sandboxHome)
		}
		for j, outer := range c.Mounts {
			// A server could replace the mount point with a symbolic link before its next start.
			if i != j && outer.Writable && contains(outer.Target, mount.Target) {
				found.Add(at, "the target %s is inside the writable mount %s", mount.Target, outer.Target)
			}
		}
	}
}

// writableRoots returns the host directories that have a subdirectory for each Scope.
func writableRoots(c launcher.Config) (roots []string) {
	if c.Home != "" {
		roots = append(roots, c.Home)
	}
	for _, mount := range c.Mounts {
		if mount.Writable && mount.Source != "" {
			roots = append(roots, mount.Source)
		}
	}
	return roots
}

// CheckHidden returns an error if the sandboxes of all Scopes could read a file.
func CheckHidden(name string, launchers map[string]launcher.Config) error {
	absolute, err := filepath.Abs(name)
	if err != nil {
		return fmt.Errorf("cannot check whether stdio servers could read %s: %w", name, err)
	}
	if mount := SharedPath(absolute, launchers); mount != "" {
		return fmt.Errorf("mounting %s would let stdio servers read %s; mount a directory that does not contain it", mount, name)
	}
	return nil
}

// SharedPath checks whether the file at name, an absolute path, is readable from the sandboxes of all Scopes.
// It returns the shared path that contains the file, or "" if there is none.
func SharedPath(name string, launchers map[string]launcher.Config) string {
	var shared []string
	for _, c := range launchers {
		if c.Sandboxed() {
			shared = append(shared, systemPaths...)
		}
		for _, mount := range c.Mounts {
			if !mount.Writable && mount.Source != "" {
				shared = append(shared, mount.Source)
			}
		}
	}
	for _, dir := range shared {
		if contains(realPath(dir), realPath(name)) {
			return dir
		}
	}
	return ""
}

// realPath resolves the symbolic links in the part of a path that exists.
func realPath(name string) string {
	if resolved, err := filepath.EvalSymlinks(name); err == nil {
		return resolved
	}
	name = filepath.Clean(name)
	if filepath.Dir(name) == name {
		return name
	}
	return filepath.Join(realPath(filepath.Dir(name)), filepath.Base(name))
}

func contains(dir, name string) bool {
	relative, err := filepath.Rel(dir, name)
	return err == nil && filepath.IsLocal(relative)
}
