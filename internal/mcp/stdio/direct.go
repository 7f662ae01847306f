package stdio

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/psych-systems/psych-go/launcher"
)

// directCommand returns the command of a launcher without a sandbox.
func directCommand(config launcher.Config, env Environment, home string) (*exec.Cmd, error) {
	defaults := map[string]string{"PATH": os.Getenv("PATH"), "HOME": home, "LANG": "C.UTF-8"}
	addPlatformVariables(defaults, home)
	variables := env.reveal(defaults)
	program, err := lookPath(config.Command[0], variables["PATH"])
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(program, config.Command[1:]...) //nolint:gosec,noctx // the operator's command; Process.Stop ends it
	cmd.Dir = cmp.Or(config.Dir, home)
	if _, err := os.Stat(cmd.Dir); err != nil { // Start would blame the program
		return nil, fmt.Errorf("working directory: %w", err)
	}
	for name, value := range variables {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd, nil
}

// CheckProgram returns why a launcher cannot start on this machine, as far as is known without starting it.
func CheckProgram(config launcher.Config) error {
	path, ownPath := config.Env["PATH"]
	switch {
	case config.Unavailable != "":
		return errors.New(config.Unavailable)
	case config.Sandboxed():
		return checkSandboxed(config)
	case path.Credential != "":
		return nil
	case !ownPath:
		path.Value = os.Getenv("PATH")
	}
	_, err := lookPath(config.Command[0], path.Value)
	return err
}

// lookPath is like [exec.LookPath], but searches the server's PATH.
func lookPath(program, path string) (string, error) {
	if filepath.IsAbs(program) {
		return exec.LookPath(program)
	}
	for _, dir := range filepath.SplitList(path) {
		if found, err := exec.LookPath(filepath.Join(dir, program)); err == nil && filepath.IsAbs(dir) {
			return found, nil
		}
	}
	return "", fmt.Errorf("program %q was not found in PATH", program)
}
