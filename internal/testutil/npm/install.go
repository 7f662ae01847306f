package npm

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

const (
	manifest = "package.json"
	lock     = "package-lock.json"
	// installTimeout limits one installation.
	installTimeout = 5 * time.Minute
)

// Install installs the packages that folder's package.json and package-lock.json pin, if necessary, and
// returns the directory that contains node_modules. Checkouts, tests and processes share one installation.
// Install scripts are not run.
func Install(tb testing.TB, name string, folder fs.FS) string {
	tb.Helper()
	needNode(tb)
	testenv.Program(tb, "npm")
	directory, err := install(name, folder)
	if err != nil {
		tb.Fatalf("the npm packages of %s cannot be installed: %v", name, err)
	}
	return directory
}

// Offline returns environment variables with which npm makes no request. Otherwise even "npm run" checks for a newer npm.
func Offline() []string {
	return []string{"npm_config_offline=true", "npm_config_update_notifier=false"}
}

func install(name string, folder fs.FS) (string, error) {
	pinned, err := fs.ReadFile(folder, lock)
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	digest := sha256.Sum256(pinned)
	directory := filepath.Join(cache, "psych-go", "npm", name+"-"+hex.EncodeToString(digest[:6]))
	// npm writes node_modules in several steps, so a marker file records completion.
	installed := filepath.Join(directory, "installed")
	return directory, testenv.Once(filepath.Join(directory, "lock"), installed, func() error {
		for _, file := range []string{manifest, lock} {
			content, err := fs.ReadFile(folder, file)
			if err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(directory, file), content, 0o644); err != nil {
				return err
			}
		}
		if err := testenv.RunInstaller(installTimeout, directory, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"); err != nil {
			return err
		}
		return os.WriteFile(installed, nil, 0o644)
	})
}

// Scripts copies scripts to a subdirectory of an [Install] directory, where they can import its packages, and
// returns the subdirectory's name.
func Scripts(tb testing.TB, directory string, folder fs.FS) string {
	tb.Helper()
	name, err := scripts(directory, folder)
	testfail.On(tb, err, "the scripts cannot be written:")
	return name
}

func scripts(directory string, folder fs.FS) (string, error) {
	files, err := fs.Glob(folder, "*")
	if err != nil {
		return "", err
	}
	contents := make(map[string][]byte, len(files))
	digest := sha256.New()
	for _, file := range files {
		content, err := fs.ReadFile(folder, file)
		if err != nil {
			return "", err
		}
		contents[file] = content
		fmt.Fprintf(digest, "%q %q", file, content)
	}
	name := "scripts-" + hex.EncodeToString(digest.Sum(nil)[:6])
	written := filepath.Join(directory, name+".written") // another test's server may be reading the files, so they are written once
	return name, testenv.Once(filepath.Join(directory, "lock"), written, func() error {
		if err := os.MkdirAll(filepath.Join(directory, name), 0o755); err != nil {
			return err
		}
		for file, content := range contents {
			if err := os.WriteFile(filepath.Join(directory, name, file), content, 0o644); err != nil {
				return err
			}
		}
		return os.WriteFile(written, nil, 0o644)
	})
}
