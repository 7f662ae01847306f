package npm

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/lockedfile"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

const (
	manifest = "package.json"
	lock     = "package-lock.json"
	// installTimeout limits one installation.
	installTimeout = 5 * time.Minute
)

// Install installs the packages that folder's package.json and package-lock.json pin, if necessary, and
// returns the directory that contains node_modules. Concurrent tests and processes share one installation.
// Install scripts are not run.
func Install(tb testing.TB, name string, folder fs.FS) string {
	tb.Helper()
	testenv.Program(tb, "npm")
	directory, err := install(name, folder)
	if err != nil {
		tb.Fatalf("the npm packages of %s cannot be installed: %v", name, err)
	}
	return directory
}

func install(name string, folder fs.FS) (string, error) {
	pinned, err := fs.ReadFile(folder, lock)
	if err != nil {
		return "", err
	}
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	digest := sha256.Sum256(pinned)
	directory := filepath.Join(root, ".cache", "npm", name+"-"+hex.EncodeToString(digest[:6]))
	if err := os.MkdirAll(directory, 0o755); err != nil {
		return "", err
	}
	unlock, err := lockedfile.MutexAt(filepath.Join(directory, "lock")).Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	// npm writes node_modules in several steps, so a marker file records completion.
	installed := filepath.Join(directory, "installed")
	if _, err := os.Stat(installed); err == nil {
		return directory, nil
	}
	for _, file := range []string{manifest, lock} {
		content, err := fs.ReadFile(folder, file)
		if err != nil {
			return "", err
		}
		if err := os.WriteFile(filepath.Join(directory, file), content, 0o644); err != nil {
			return "", err
		}
	}
	if err := npmCI(directory); err != nil {
		return "", err
	}
	return directory, os.WriteFile(installed, nil, 0o644)
}

// Scripts copies scripts to a subdirectory of an [Install] directory, where they can import its packages, and
// returns the subdirectory's name.
func Scripts(tb testing.TB, directory string, folder fs.FS) string {
	tb.Helper()
	name, err := scripts(directory, folder)
	if err != nil {
		tb.Fatalf("the scripts cannot be written: %v", err)
	}
	return name
}

func scripts(directory string, folder fs.FS) (string, error) {
	files, err := fs.Glob(folder, "*")
	if err != nil {
		return "", err
	}
	contents, digest := make(map[string][]byte, len(files)), sha256.New()
	for _, file := range files {
		content, err := fs.ReadFile(folder, file)
		if err != nil {
			return "", err
		}
		contents[file] = content
		fmt.Fprintf(digest, "%q %q", file, content)
	}
	unlock, err := lockedfile.MutexAt(filepath.Join(directory, "lock")).Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	name := "scripts-" + hex.EncodeToString(digest.Sum(nil)[:6])
	if err := os.MkdirAll(filepath.Join(directory, name), 0o755); err != nil {
		return "", err
	}
	for file, content := range contents {
		path := filepath.Join(directory, name, file)
		if existing, err := os.ReadFile(path); err == nil && bytes.Equal(existing, content) {
			continue // another test's server may be reading it
		}
		if err := os.WriteFile(path, content, 0o644); err != nil {
			return "", err
		}
	}
	return name, nil
}

// npmCI runs "npm ci", which installs exactly what the lock file pins.
func npmCI(directory string) error {
	ctx, cancel := context.WithTimeout(context.Background(), installTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier")
	command.Dir = directory
	command.WaitDelay = time.Second
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("npm ci: %w\n%s", errors.Join(err, ctx.Err()), output)
	}
	return nil
}

// moduleRoot returns the directory of the module that contains the working directory.
func moduleRoot() (string, error) {
	directory, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(directory, "go.mod")); err == nil {
			return directory, nil
		}
		parent := filepath.Dir(directory)
		if parent == directory {
			return "", errors.New("no go.mod in the working directory or any parent")
		}
		directory = parent
	}
}
