package policy_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// newProgramDesk returns a desk whose agent has programs too.
func newProgramDesk(t testing.TB, options psych.Options, change func(*spec.Spec)) desk {
	if options.Model = psych.UseModel(harness.ScriptFollower{}); options.Sandbox == nil {
		options.Sandbox = newSandbox(t)
	}
	return desk{&node{t: t, runtime: harness.Start(t, options)}, harness.Agent(t, func(s *spec.Spec) {
		harness.WithPrograms(nil)(s)
		if s.Files = true; change != nil {
			change(s)
		}
	})}
}

func suspending(s *spec.Spec) { s.CodeExecution.Approvals = spec.ApprovalsSuspend }

func runCode(code string) string {
	arguments, _ := json.Marshal(map[string]string{"code": code})
	return "run_code " + string(arguments)
}

// wantFiles compares a Run's files with pairs such as "a.txt=content".
func (d desk) wantFiles(id string, want ...string) {
	d.t.Helper()
	result, err := d.runtime.Runs().Get(d.t.Context(), id)
	check(d.t, err)
	var got []string
	for _, file := range result.Files {
		name := strings.TrimPrefix(file.Path, "/files/")
		read, err := d.runtime.Runs().ReadFile(d.t.Context(), id, name)
		check(d.t, err)
		got = append(got, name+"="+string(read.Data))
	}
	if !slices.Equal(got, want) {
		d.t.Errorf("the files are %.200q, want %.200q; the Run is %s, and the model read %s", got, want, result.State, result.Text)
	}
}

func wantParts(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in %s", part, text)
		}
	}
}

func TestProgramFiles_SkillScriptWritesCSV(t *testing.T) {
	skill := newSkill("report", "Run scripts/total.py.")
	skill.Files["scripts/total.py"] = spec.SkillFile{Text: `import csv, sys
rows = list(csv.reader(open(sys.argv[1])))
csv.writer(open(sys.argv[2], "w")).writerow(["total", sum(int(row[1]) for row in rows)])`}
	d := newProgramDesk(t, psych.Options{Store: harness.NewStore(t)}, func(s *spec.Spec) {
		s.Skills, s.CodeExecution.Bindings = []spec.Skill{skill}, []string{"read_file"}
	})
	id, result := d.play([]string{harness.WriteFile("/files/sales.csv", "a,1\nb,2\n"), harness.WriteFile("/files/old", ""), runCode(`
import os, subprocess
os.mkdir("/files/out")
subprocess.run(["python3", "/skills/report/scripts/total.py", "/files/sales.csv", "/files/out/total.csv"], check=True)
os.remove("/files/old")
left_open = open("/files/binary", "wb")
left_open.write(b"\xff\0" * 2)
try:
    open("/skills/report/SKILL.md", "w")
except OSError as error:
    print(error.strerror)`), harness.OnPath("read_file", "/files/out/total.csv")})
	wantParts(t, result.Text, "Read-only file system", "}\ntotal,3",
		`"files":[{"path":"/files/binary","size":4},{"path":"/files/old","deleted":true},{"path":"/files/out/total.csv","size":9}],"calls":3}`)
	d.wantFiles(id, "binary=\xff\x00\xff\x00", "out/total.csv=total,3\r\n", "sales.csv=a,1\nb,2\n")
}

func TestProgramFiles_RejectedChangesAreNamed(t *testing.T) {
	d := newProgramDesk(t, psych.Options{Store: memory.New(0), Approvals: approval.Rules{Custom: []approval.Rule{
		{Name: "private", Tools: []string{"write_file"}, When: "args.path.startsWith('/files/private/')", Then: journal.VerdictDeny},
		{Name: "no-keys", Tools: []string{"write_file"}, When: "args.content.contains('KEY')", Then: journal.VerdictDeny},
	}}}, nil)
	id, result := d.play([]string{harness.WriteFile("/files/a", "kept"), runCode(`
import os
os.chdir("/files")
os.renames("a", "private/a")
os.symlink("/usr/bin/python3", "link")
for name, content in (("back\\slash", b""), (b"\xff", b""), ("key", b"a KEY"), ("hidden", b"\0KEY"), ("fine", b"ok")):
    open(name, "wb").write(content)
open("large", "wb").truncate(21 << 20)
raise ValueError("late")`)})
	wantParts(t, result.Text, "ValueError: late", "/files/a: it was not deleted", "/files/link: it is not a regular file", "/files/large: it is larger than",
		`slash: InvalidArguments`, "/files/private/a: ApprovalDenied", "/files/key: ApprovalDenied", "/files/hidden: ApprovalDenied")
	d.wantFiles(id, "a=kept", "fine=ok")
}

func TestProgramFiles_DiscardedFileIsNamedWithAdvice(t *testing.T) {
	for hasFiles, advice := range map[bool]string{true: "save it under /files", false: "print or return what you need"} {
		d := newProgramDesk(t, psych.Options{Store: memory.New(0)}, func(s *spec.Spec) { s.Files = hasFiles })
		id, result := d.play([]string{runCode(`open("chart.svg", "w").close()`)})
		wantParts(t, result.Text, `{"discarded":["chart.svg"],"note":"`, advice)
		if finished := only[journal.ToolCallFinished](d.node, id); finished.Outcome != journal.OutcomeOK {
			t.Errorf("a scratch file failed the program: %+v", finished)
		}
	}
}

// The replay starts from the files of the first execution, although one of them has been saved since.
func TestProgramFiles_SurviveReplays(t *testing.T) {
	options := psych.Options{Store: harness.NewStore(t), Approvals: approval.Rules{Custom: []approval.Rule{
		{Name: "held", Tools: []string{"write_file"}, When: "args.path.startsWith('/files/held')", Then: journal.VerdictAsk},
	}}}
	d := newProgramDesk(t, options, suspending)
	id, result := d.play([]string{harness.WriteFile("/files/count", "1")}, []string{runCode(`
open("/files/count", "a").write("+1")
open("/files/held1", "wb").write(b"\0")
open("/files/held2", "w").write("denied")`)})
	if len(result.Waits) != 1 || gjson.GetBytes(result.Waits[0].Arguments, "size").Int() != 1 {
		t.Fatalf("the Run waits for %+v: %s", result.Waits, result.Text)
	}
	d.wantFiles(id, "count=1+1")
	d = newProgramDesk(t, options, suspending)
	check(t, d.runtime.Runs().Approve(t.Context(), id, "", "ann"))
	d.wait(d.runtime.Resume(t.Context(), id))
	check(t, d.runtime.Runs().Deny(t.Context(), id, "", "ann", "no"))
	d.wait(d.runtime.Resume(t.Context(), id))
	result, err := d.runtime.Runs().Get(t.Context(), id)
	check(t, err)
	wantParts(t, result.Text, `"files":[{"path":"/files/count","size":3},{"path":"/files/held1","size":1}]`, "/files/held2: ApprovalDenied: the user denied")
	d.wantFiles(id, "count=1+1", "held1=\x00")
}

func TestProgramFiles_AreSavedOnceAroundASubAgent(t *testing.T) {
	d := newProgramDesk(t, psych.Options{Store: harness.NewStore(t)}, func(s *spec.Spec) {
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: new(harness.Agent(t, func(*spec.Spec) {}).Spec())}}
	})
	id, err := d.runtime.Admit(t.Context(), harness.Acme, d.version, harness.Script([]string{runCode(`
open("/files/log", "a").write("before ")
answer = await helper(task="help")
open("/files/log", "a").write(answer)`)}))
	check(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { _ = d.runtime.Serve(t.Context()) })
	t.Cleanup(serving.Wait)
	_, err = d.runtime.Wait(t.Context(), id)
	check(t, err)
	d.wantFiles(id, "log=before done")
}

// A change that exceeds the whole memory budget is still saved, and does not wait for the memory that it holds itself.
func TestProgramFiles_LargerThanTheMemoryBudget(t *testing.T) {
	d := newProgramDesk(t, psych.Options{Store: harness.NewStore(t), MemoryBytes: 4 << 20}, nil)
	grow := []string{runCode(`open("/files/a", "a").write("a" * (2 << 20))`)}
	id, _ := d.play(grow, grow)
	d.wantFiles(id, "a="+strings.Repeat("a", 4<<20))
}

func TestProgramFiles_AgreeWithFileTools(t *testing.T) {
	d := newProgramDesk(t, psych.Options{Store: memory.New(0)}, nil)
	id, result := d.play([]string{runCode(`
import os
open("/files/a", "w").write("1")
await edit_file(path="/files/a", old="1", new="12")
open("/files/a", "a").write("3")
await write_file(path="/files/b", content="file")
await write_file(path="/files/c", content="")
await delete_file(path="/files/c")
print(await read_file(path="/files/a"), sorted(os.listdir("/files")))
os.remove("/files/b")
os.mkdir("/files/b")
open("/files/b/in", "w").write("directory")`)})
	wantParts(t, result.Text, `123 ['a', 'b']`)
	d.wantFiles(id, "a=123", "b/in=directory")
}

// The model's write_file does not wait for a suspended program, which must then not overwrite it.
func TestProgramFiles_DoNotOverwriteAnotherChange(t *testing.T) {
	d := newProgramDesk(t, psych.Options{Store: harness.NewStore(t), Approvals: approval.Rules{Custom: []approval.Rule{
		{Name: "held", Tools: []string{"write_file"}, When: "args.content == 'program'", Then: journal.VerdictAsk},
	}}}, suspending)
	id, _ := d.play([]string{runCode(`open("/files/a", "w").write("program")`), harness.WriteFile("/files/a", "model")})
	check(t, d.runtime.Runs().Approve(t.Context(), id, "", "ann"))
	d.wait(d.runtime.Resume(t.Context(), id))
	result, err := d.runtime.Runs().Get(t.Context(), id)
	check(t, err)
	wantParts(t, result.Text, "another call has changed /files/a")
	d.wantFiles(id, "a=model")
}

func TestProgramFiles_HaveTheLabelsOfAllFiles(t *testing.T) {
	d := newProgramDesk(t, psych.Options{Store: inheriting{suspendable{memory.New(0)}}, Approvals: approval.Rules{
		Labels: map[string][]string{"untrusted": {"fetch"}},
		Custom: []approval.Rule{{Name: "clean", When: "'untrusted' in labels && args.path == '/files/clean'", Then: journal.VerdictDeny}},
	}}, nil)
	for _, turns := range [][][]string{
		{{runCode(`open("/files/clean", "w").close(); open("/files/out", "w").close()`)}},
		{{runCode(`1`)}, {harness.WriteFile("/files/clean", ""), harness.WriteFile("/files/out", "")}},
	} {
		_, result := d.play(turns...)
		if len(result.Files) != 1 || len(result.Files[0].Labels) != 1 || result.Files[0].Labels[0].File != "/files/old/notes" {
			t.Errorf("the files are %+v, and the model read %s", result.Files, result.Text)
		}
	}
}

// crashingStore fails the append of a program's outcome once, which stops the Run as a crash would.
type crashingStore struct {
	suspendable
	crashed atomic.Bool
}

func (s *crashingStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	for _, record := range records {
		if call, _ := record.Entry.(journal.ToolCallFinished); call.Name == "run_code" && s.crashed.CompareAndSwap(false, true) {
			return &journal.Conflict{RunID: id, Expected: expected}
		}
	}
	return s.Store.Append(ctx, id, expected, records)
}

func TestProgramFiles_SurviveACrash(t *testing.T) {
	d := newProgramDesk(t, psych.Options{Store: &crashingStore{suspendable: suspendable{memory.New(0)}}}, nil)
	run, err := d.runtime.Start(t.Context(), harness.Acme, d.version, harness.Script([]string{runCode(`open("/files/a", "w").write("1")`)}))
	check(t, err)
	if _, err := run.Wait(t.Context()); err == nil {
		t.Fatal("the Run did not crash")
	}
	d.wait(d.runtime.Resume(t.Context(), run.ID()))
	result, err := d.runtime.Runs().Get(t.Context(), run.ID())
	check(t, err)
	wantParts(t, result.Text, journal.UnknownResult, `[{"path":"/files/a","size":1}]`)
	d.wantFiles(run.ID(), "a=1")
}

// plainSandbox knows nothing of files.
type plainSandbox struct{}

func (plainSandbox) Usable(context.Context) error { return nil }

func (plainSandbox) Run(_ context.Context, program sandbox.Program, _ func(sandbox.Call)) (sandbox.Result, error) {
	return sandbox.Result{Stdout: program.Code}, nil
}

func TestProgramFiles_SandboxWithoutFilesChangesNone(t *testing.T) {
	d := newProgramDesk(t, psych.Options{Store: memory.New(0), Sandbox: plainSandbox{}}, nil)
	id, result := d.play([]string{harness.WriteFile("/files/a", "1"), runCode("code")})
	wantParts(t, result.Text, `{"stdout":"code"}`)
	d.wantFiles(id, "a=1")
}

func TestProgramFiles_NeedTheFileTools(t *testing.T) {
	for tool, want := range map[string]string{"read_file": "/files/new: UnknownTool", "write_file": `"value":[]`} {
		d := newProgramDesk(t, psych.Options{Store: inheriting{suspendable{memory.New(0)}}}, func(s *spec.Spec) { s.FileTools = []string{tool} })
		_, result := d.play([]string{runCode(`import os; names = os.listdir("/files"); open("/files/new", "w").close(); names`)})
		if wantParts(t, result.Text, want); len(result.Files) > 0 != (tool == "write_file") {
			t.Errorf("with %s the files are %+v", tool, result.Files)
		}
	}
}
