//go:build linux

package bubblewrap_test

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
)

func fileWith(path, content string) sandbox.File {
	return sandbox.File{Path: path, Size: int64(len(content)), Copy: func(_ context.Context, w io.Writer) error {
		_, err := io.WriteString(w, content)
		return err
	}}
}

func TestFiles_WritesAreLimited(t *testing.T) {
	box := usable(t, bubblewrap.Options{Limits: sandbox.Limits{Disk: 1 << 20}})
	files := &sandbox.Files{
		HasFilesDir: true, MaxFileBytes: 4 << 20, SaveBefore: []string{"sync"},
		Initial: []sandbox.File{fileWith("/files/large", strings.Repeat("a", 2<<20))}, // it does not count
	}
	for code, want := range map[string]struct {
		limit sandbox.Limit
		saves int64
	}{
		`open("/files/a", "w").write("a" * 900_000)`:                                                  {"", 1},
		`for n in range(9): open(f"/files/{n}", "wb", 0).write(b"a" * 900_000)`:                       {sandbox.LimitDisk, 0},
		"for n in range(9):\n open('/files/a', 'w').write(str(n) * 900_000); await call_tool('sync')": {sandbox.LimitDisk, 4},
	} {
		var saves, reserved int64
		files.Reserve = func(_ context.Context, bytes int64) error { reserved += bytes; return nil }
		result, err := box.Run(t.Context(), sandbox.Program{Code: code, Files: files}, func(call sandbox.Call) {
			if call.Change != nil {
				saves++
			}
			call.Answer(sandbox.Answer{})
		})
		if err != nil || result.Limit != want.limit || saves != want.saves || reserved != saves*900_000 {
			t.Errorf("%s: %d saves of %d bytes, %+v, %v", code, saves, reserved, result, err)
		}
	}
}

func TestFiles_UnreadableFileFailsTheProgram(t *testing.T) {
	box, errStore := usable(t, bubblewrap.Options{}), errors.New("the store is down")
	fail := func(context.Context, io.Writer) error { return errStore }
	for _, files := range []sandbox.Files{
		{HasFilesDir: true, Initial: []sandbox.File{{Path: "/files/a", Size: 1, Copy: fail}}},
		{Skills: []sandbox.File{{Path: "/skills/a/b", Size: 1, Copy: fail}}},
	} {
		if result, err := box.Run(t.Context(), sandbox.Program{Code: "1", Files: &files}, nil); !errors.Is(err, errStore) {
			t.Errorf("got %+v, %v", result, err)
		}
	}
}

func TestFiles_SkillsLeaveNothingOnTheHost(t *testing.T) {
	box := usable(t, bubblewrap.Options{})
	temporary := openTempDir(t)
	t.Setenv("TMPDIR", temporary)
	result, err := box.Run(t.Context(), sandbox.Program{
		Code:  `import os; os.system("/skills/a/run.sh"); os.path.exists("/files")`,
		Files: &sandbox.Files{Skills: []sandbox.File{fileWith("/skills/a/run.sh", "#!/bin/sh\necho ran")}},
	}, nil)
	if left, _ := os.ReadDir(temporary); err != nil || result.Stdout != "ran\n" || string(result.Value) != "false" || len(left) > 0 {
		t.Errorf("got %+v, %v, and the host has %v", result, err, left)
	}
}

// openTempDir returns a directory that the program's user can enter, unlike t.TempDir.
func openTempDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "host")
	if err != nil || os.Chmod(dir, 0o755) != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func TestFiles_SharedSkillsAreCopiedOnce(t *testing.T) {
	box, temporary, copies := usable(t, bubblewrap.Options{}), openTempDir(t), 0
	t.Setenv("TMPDIR", temporary)
	file := fileWith("/skills/a/b", "text")
	write := file.Copy
	file.Copy = func(ctx context.Context, w io.Writer) error { copies++; return write(ctx, w) }
	files := &sandbox.Files{Skills: []sandbox.File{file}, SkillsCopy: &sandbox.SharedDir{}}
	abandoned := filepath.Join(temporary, "psych-copy-1")
	if err := os.MkdirAll(abandoned+"/skills/a", 0o700); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if result, err := box.Run(t.Context(), sandbox.Program{Code: `open("/skills/a/b").read()`, Files: files}, nil); err != nil || string(result.Value) != `"text"` {
			t.Fatalf("got %+v, %v", result, err)
		}
		bubblewrap.New(bubblewrap.Options{}) // it must remove only the abandoned copy
	}
	files.SkillsCopy.Release()
	if left, _ := os.ReadDir(temporary); copies != 1 || len(left) > 0 {
		t.Errorf("made %d copies, and the host has %v", copies, left)
	}
}

func TestCommands_PythonAndAwk(t *testing.T) {
	testenv.Program(t, "awk")
	result, err := usable(t, bubblewrap.Options{}).Run(t.Context(), sandbox.Program{Code: `import os; os.system("python -c 'print(6, 7)' | awk '{print $1 * $2}'")`}, nil)
	if err != nil || result.Stdout != "42\n" {
		t.Errorf("got %+v, %v", result, err)
	}
}

func TestVenv_ProvidesItsPackagesReadOnly(t *testing.T) {
	usable(t, bubblewrap.Options{})
	venv := openTempDir(t)
	if err := bubblewrap.New(bubblewrap.Options{Venv: venv}).Usable(t.Context()); err == nil || !strings.Contains(err.Error(), "-m venv "+venv) {
		t.Errorf("an empty directory: %v", err)
	}
	const script = `umask 022; /usr/bin/python3 -m venv --without-pip . && echo key > private.txt && cd lib/python*/site-packages &&
		mkdir my_answer-1.0.dist-info pip-25.dist-info && echo 'value = 42' > answer.py`
	create := exec.CommandContext(t.Context(), "sh", "-c", script)
	create.Dir = venv
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	box := usable(t, bubblewrap.Options{Venv: venv})
	result, err := box.Run(t.Context(), sandbox.Program{Code: `
import answer, os, subprocess, sys
children = [subprocess.check_output([python, "-c", "import answer; print(answer.value)"], text=True).strip() for python in ("python", "python3", sys.executable)]
[answer.value, children, os.access(answer.__file__, os.W_OK) or os.access("/venv", os.W_OK), os.path.exists("/venv/private.txt")]`}, nil)
	if err != nil || string(result.Value) != `[42,["42","42","42"],false,false]` || !slices.Equal(box.Packages(), []string{"my-answer"}) {
		t.Errorf("got %+v, %v, with the packages %q", result, err, box.Packages())
	}
}

// matplotlib runs fc-list when it is imported, and the model reads a program's standard error.
func TestVenv_FontconfigPrintsNoError(t *testing.T) {
	if _, err := os.Stat("/usr/bin/fc-list"); err != nil {
		t.Skip("without Fontconfig there is no error to print")
	}
	usable(t, bubblewrap.Options{})
	venv := openTempDir(t)
	create := exec.CommandContext(t.Context(), "sh", "-c", "umask 022; /usr/bin/python3 -m venv --without-pip .")
	create.Dir = venv
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	result, err := usable(t, bubblewrap.Options{Venv: venv}).Run(t.Context(), sandbox.Program{Code: `import os; os.system("fc-list")`}, nil)
	if err != nil || string(result.Value) != "0" || result.Stderr != "" {
		t.Errorf("got %+v, %v", result, err)
	}
}
