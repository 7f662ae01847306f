package livefile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// newPath returns a file's path and a function that replaces its content.
func newPath(t *testing.T) (string, func(string)) {
	path := filepath.Join(t.TempDir(), "file")
	return path, func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Error(err)
		}
	}
}

func parseText(_ string, data []byte) (string, []error, error) {
	switch string(data) {
	case "unparsable":
		return "", nil, errors.New("syntax")
	case "bad entry":
		return "", []error{errors.New("entry")}, nil
	}
	return string(data), nil, nil
}

func TestFile_LogsEachVersionOnce(t *testing.T) {
	path, write := newPath(t)
	core, logs := observer.New(zap.WarnLevel)
	file := New(path, "the file", parseText)
	write("valid")
	file.SetLogger(zap.New(core))
	for want, text := range []string{"valid", "bad entry", "unparsable", "valid again"} {
		write(text)
		file.Read()
		file.Read()
		if logs.Len() != want {
			t.Fatalf("after %q: %v", text, logs.All())
		}
	}
}

func TestFile_ReportsEachFailedReloadOnce(t *testing.T) {
	path, write := newPath(t)
	file := New(path, "the file", parseText)
	failures := 0
	file.OnFailedReload(func(error) { failures++ })
	for _, step := range []struct {
		text string
		want int
	}{{"bad entry", 0}, {"valid", 0}, {"unparsable", 1}, {"bad entry", 2}, {"valid again", 2}} {
		write(step.text)
		file.Read()
		file.Read()
		if failures != step.want {
			t.Fatalf("after %q: %d failures, want %d", step.text, failures, step.want)
		}
	}
}

func TestFile_WaitsForRewrite(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		path, write := newPath(t)
		file := New(path, "the file", parseText)
		write("old")
		file.Read()
		write("")
		time.AfterFunc(rewriteGrace/2, func() { write("new") })
		if got, _, err := file.Read(); got != "new" {
			t.Errorf("Read = %q, %v", got, err)
		}
	})
}

func TestLoadStable_SkipsPartlyWrittenFile(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		path, write := newPath(t)
		for i := range 5 {
			time.AfterFunc(time.Duration(i)*quietPeriod*3/4, func() { write("abcd"[:i]) })
		}
		var loaded string
		err := LoadStable(t.Context(), func() []string { return []string{path} }, func() error {
			data, err := os.ReadFile(path)
			if loaded += string(data) + ";"; string(data) == "abcd" {
				write("abcde") // a change during the load
			}
			return err
		})
		if err != nil || loaded != "abcd;abcde;" {
			t.Errorf("loaded %q, %v", loaded, err)
		}
	})
}

func TestLoadStable_TimesOutOnOpenWriter(t *testing.T) {
	path, _ := newPath(t)
	writer, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	if !hasWriter(path) {
		t.Skip("this system does not report open writers")
	}
	testenv.Bubble(t, func(t *testing.T) {
		if err := LoadStable(t.Context(), func() []string { return []string{path} }, func() error { return nil }); !errors.Is(err, ErrUnstable) {
			t.Errorf("error = %v", err)
		}
	})
}

func TestFile_WaitsForOpenWriter(t *testing.T) {
	for pause, want := range map[time.Duration]string{writerTimeout / 2: "prefix and rest", 2 * writerTimeout: "prefix"} {
		path, write := newPath(t)
		file := New(path, "the file", parseText)
		write("old")
		file.Read()
		writer, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { writer.Close() })
		if !hasWriter(path) {
			t.Skip("this system does not report open writers")
		}
		testenv.Bubble(t, func(t *testing.T) {
			writer.WriteString("prefix")
			defer time.AfterFunc(pause, func() { writer.WriteString(" and rest"); writer.Close() }).Stop()
			if got, _, err := file.Read(); got != want {
				t.Errorf("after a pause of %s: Read = %q, %v; want %q", pause, got, err, want)
			}
		})
	}
}

// Correcting a file's mode changes neither its size nor its time.
func TestLastGood_RetriesUnchangedFiles(t *testing.T) {
	path, write := newPath(t)
	testenv.Bubble(t, func(t *testing.T) {
		write("old")
		var unreadable error
		var loads, reports int
		load := func() (string, error) {
			loads++
			data, err := os.ReadFile(path)
			return string(data), errors.Join(err, unreadable)
		}
		file, err := NewLastGood(load, func(error) { reports++ }, path)
		if err != nil {
			t.Fatal(err)
		}
		expect := func(want string, wantLoads int) {
			t.Helper()
			if got := file.Get(); got != want || loads != wantLoads || reports != 1 {
				t.Errorf("got %q after %d loads and %d reports, want %q after %d and 1", got, loads, reports, want, wantLoads)
			}
		}
		unreadable = os.ErrPermission
		write("renewed")
		expect("old", 2)
		expect("old", 2)
		time.Sleep(retryInterval)
		expect("old", 3)
		unreadable = nil
		time.Sleep(retryInterval)
		expect("renewed", 4)
		time.Sleep(retryInterval)
		expect("renewed", 4)
	})
}
