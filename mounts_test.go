package psych_test

import (
	"path/filepath"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/secret"
)

func TestNew_RejectsAMountOfTheStoreOrTheSecrets(t *testing.T) {
	storeDir := t.TempDir()
	store, err := sqlite.Open(t.Context(), filepath.Join(storeDir, "psych.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	secretsDir := t.TempDir()
	secrets := secret.NewFile(filepath.Join(secretsDir, "secrets.yaml"), secret.NewIdentities(secret.Text{}))
	start := func(mount string) error {
		runtime, err := psych.New(psych.Options{
			Store:     store,
			MCP:       &psych.MCP{Secrets: secrets},
			Launchers: map[string]launcher.Config{"files": {Command: []string{"true"}, Mounts: []launcher.Mount{{Source: mount, Target: "/app"}}}},
		})
		if err != nil {
			return err
		}
		return runtime.Close(t.Context())
	}
	for mount, want := range map[string]string{storeDir: "psych.db", secretsDir: "secrets.yaml"} {
		if err := start(mount); err == nil || !strings.Contains(err.Error(), want+"; mount a directory that does not contain it") {
			t.Errorf("with a mount of %s, got %v", want, err)
		}
	}
	if err := start(t.TempDir()); err != nil {
		t.Errorf("with another mount, got %v", err)
	}
}
