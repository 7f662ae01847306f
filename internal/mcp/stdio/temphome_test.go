package stdio

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/launcher"
)

func TestNewManager_RemovesOnlyAbandonedHomes(t *testing.T) {
	temp, outside := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", temp)
	live, err := newTempHome()
	if err != nil {
		t.Fatal(err)
	}
	defer live.remove()
	abandoned, err := newTempHome()
	if err != nil {
		t.Fatal(err)
	}
	closeFiles(abandoned.lock)
	older, linked := filepath.Join(temp, "psych-stdio-1"), filepath.Join(outside, "home")
	for _, dir := range []string{older, linked, filepath.Join(abandoned.path(), "cache")} {
		if err := os.Mkdir(dir, 0o500); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(outside, filepath.Join(temp, tempPrefix+"link")); err != nil {
		t.Fatal(err)
	}
	if _, err := NewManager(map[string]launcher.Config{"a": {Command: []string{"server"}}}, zap.NewNop()); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{abandoned.dir: false, live.path(): true, older: true, linked: true} {
		if _, err := os.Stat(dir); (err == nil) != want {
			t.Errorf("%s: %v, want it to exist: %v", dir, err, want)
		}
	}
}

func TestTempHome_SurvivesConcurrentCleanup(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var workers sync.WaitGroup
	defer workers.Wait()
	for range 4 {
		workers.Go(func() {
			for range 50 {
				h, err := newTempHome()
				if err != nil {
					t.Error(err)
					return
				}
				_ = removeAbandonedHomes()
				if _, err := os.Stat(h.path()); err != nil {
					t.Error(err)
				}
				_ = h.remove()
			}
		})
	}
}
