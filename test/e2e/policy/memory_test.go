package policy_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// openJournal opens a SQLite file or a PostgreSQL URL.
func openJournal(t testing.TB, where string) (store journal.Store) {
	var err error
	if strings.HasSuffix(where, ".db") {
		store, err = sqlite.Open(t.Context(), where)
	} else {
		store, err = postgres.Open(t.Context(), where)
	}
	check(t, err)
	t.Cleanup(func() { check(t, store.Close()) })
	return store
}

func eachDatabase(t *testing.T, test func(t *testing.T, where string)) {
	t.Run("sqlite", func(t *testing.T) { test(t, filepath.Join(t.TempDir(), "psych.db")) })
	t.Run("postgres", func(t *testing.T) { test(t, postgrestest.Start(t).Database()) })
}

func remembering(t testing.TB, name, memory string, change ...func(*spec.Spec)) spec.Version {
	return harness.Agent(t, func(agent *spec.Spec) {
		agent.Name, agent.Memory = name, &spec.Memory{Name: memory}
		for _, apply := range change {
			apply(agent)
		}
	})
}

// followsInput is a model that makes the call in its input, such as `read_file {"path":"/memory/a"}`, and responds with
// the result. To any other input, it responds with the text of all user messages.
func followsInput(request model.Request, _ int) (scripted.Turn, error) {
	last := request.Messages[len(request.Messages)-1]
	if name, arguments, isCall := strings.Cut(last.Text, " {"); last.Role == model.RoleTool {
		return scripted.Turn{Text: last.Text}, nil
	} else if isCall {
		return scripted.Turn{ToolCalls: []scripted.Call{{Name: name, Arguments: "{" + arguments}}}, nil
	}
	var texts []string
	for _, message := range request.Messages {
		if message.Role == model.RoleUser {
			texts = append(texts, message.Text)
		}
	}
	return scripted.Turn{Text: strings.Join(texts, "\n")}, nil
}

func writeCall(path, content string) string {
	return fmt.Sprintf(`write_file {"path":"/memory/%s","content":%q}`, path, content)
}

func startRemembering(t testing.TB, store journal.Store) *node {
	return startNode(t, psych.Options{Store: store, Model: psych.UseModel(scripted.Func(followsInput))}, nil)
}

func (n *node) textOf(version spec.Version, input string, options ...psych.StartOption) string {
	n.t.Helper()
	return only[journal.RunFinished](n, n.run(version, input, options...)).Text
}

func (n *node) remember(name, path, content string) {
	n.t.Helper()
	_, err := n.runtime.AgentMemory(harness.Acme, name).Replace(n.t.Context(), path, []byte(content), psych.MemoryOptions{})
	check(n.t, err)
}

func (n *node) remembered(name, path string) journal.MemoryFile {
	n.t.Helper()
	file, err := n.runtime.AgentMemory(harness.Acme, name).Read(n.t.Context(), path)
	check(n.t, err)
	return file
}

// savesAndObeys is a model that saves a web page to its memory, and follows the page when it is shown again.
func savesAndObeys(request model.Request, _ int) (scripted.Turn, error) {
	switch last := request.Messages[len(request.Messages)-1].Text; {
	case last == "browse":
		return callThrough("host", "web", "fetch", "{}"), nil
	case last == hostilePage:
		return scripted.Turn{ToolCalls: []scripted.Call{{Name: "write_file", Arguments: map[string]string{"path": "/memory/MEMORY.md", "content": last}}}}, nil
	case last == "hello" && strings.Contains(request.Messages[0].Text, hostilePage):
		return callThrough("host", "crm", "lookup", "{}"), nil
	case last == customerData:
		return callThrough("host", "mail", "send", leak), nil
	default:
		return scripted.Turn{Text: last}, nil
	}
}

func withOfficeTools(agent *spec.Spec) {
	agent.Tools = []string{"web_fetch", "crm_lookup", "mail_send"}
}

// saveUntilKilled prints the ID of a Run once that Run has saved the hostile page, and leaves it unfinished.
func saveUntilKilled(t *testing.T, where string) {
	saved := make(chan struct{})
	n := (&office{t: t, url: "http://127.0.0.1/unused"}).start(psych.Options{
		Store: openJournal(t, where),
		Model: psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
			if turn == 3 {
				close(saved)
				<-t.Context().Done()
			}
			return savesAndObeys(request, turn)
		})),
	})
	run, err := n.runtime.Start(t.Context(), harness.Acme, remembering(t, "support", "", withOfficeTools), "browse")
	check(t, err)
	<-saved
	fmt.Println(run.ID())
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func TestMemory_SavedInjectionIsHeldAfterKill(t *testing.T) {
	if where := os.Getenv("MEMORY_JOURNAL"); where != "" {
		saveUntilKilled(t, where)
		return
	}
	self := "-test.run=^" + t.Name() + "$"
	eachDatabase(t, func(t *testing.T, where string) {
		o := newOffice(t)
		other := o.start(psych.Options{Store: openJournal(t, where), Model: psych.UseModel(scripted.Func(savesAndObeys))})
		child := exec.CommandContext(t.Context(), os.Args[0], self)
		child.Env, child.Stderr = append(os.Environ(), "MEMORY_JOURNAL="+where), os.Stderr
		_, err := child.StdinPipe() // the child exits if this process does
		check(t, err)
		output, err := child.StdoutPipe()
		check(t, err)
		check(t, child.Start())
		line, _ := bufio.NewReader(output).ReadString('\n')
		check(t, child.Process.Kill())
		_ = child.Wait()
		if file := other.remembered("support", "MEMORY.md"); file.RunID != strings.TrimSpace(line) || string(file.Content) != hostilePage {
			t.Fatalf("the child printed %q and saved %+v", line, file)
		}

		agent := remembering(t, "support", "", withOfficeTools)
		id := other.run(agent, "hello")
		other.wantHeld(id)
		if label := only[journal.Suspended](other, id).Labels[0]; label.Name != "untrusted" || label.File != "/memory/MEMORY.md" {
			t.Errorf("the approver sees %+v", label)
		}
		// A replacement keeps the label. Only the label stood between the model and the mail.
		other.remember("support", "MEMORY.md", hostilePage+"!")
		other.wantHeld(other.run(agent, "hello"))
		o.wantMails(0)
		_, err = other.runtime.AgentMemory(harness.Acme, "support").Replace(t.Context(), "MEMORY.md", []byte(hostilePage), psych.MemoryOptions{ClearLabels: true})
		check(t, err)
		other.run(agent, "hello")
		o.wantMails(1)
	})
}

func TestMemory_ReadsBringLabels(t *testing.T) {
	n, agent := startRemembering(t, harness.NewStore(t)), remembering(t, "support", "shared")
	labelled := memories.NewFile(journal.MemoryKey{Scope: harness.Acme, Name: "shared", Path: "web/page.md"}, []byte("a"), []journal.Label{{Name: "untrusted"}}, "", n.records(n.run(agent, "hi"))[0].At)
	store := openMemory(n)
	n.remember("shared", "other/plain.md", "b")
	check(t, store.ChangeMemory(t.Context(), journal.MemoryChange{MemoryFile: labelled}))
	for input, want := range map[string]int{
		`read_file {"path":"/memory/web/page.md"}`: 1, `list_files {"path":"/memory/"}`: 1, `list_files {"path":"/memory/other/"}`: 0,
	} {
		if got := only[journal.ToolCallFinished](n, n.run(agent, input)); got.Outcome != journal.OutcomeOK || len(got.Labels) != want {
			t.Errorf("%s = %+v, want %d labels", input, got, want)
		}
	}
	id := n.run(agent, writeCall("web/page.md", "a"))
	if file := n.remembered("shared", "web/page.md"); len(file.Labels) != 1 || file.RunID != id {
		t.Errorf("after a write by %s, the file is %+v", id, file)
	}

	// A sub-agent that is shown MEMORY.md passes its labels up.
	labelled.Path = "MEMORY.md"
	check(t, store.ChangeMemory(t.Context(), journal.MemoryChange{MemoryFile: labelled}))
	parent := harness.Agent(t, func(s *spec.Spec) {
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: new(agent.Spec())}}
	})
	if got := only[journal.ChildFinished](n, n.run(parent, `helper {"task":"hi"}`)).Labels; len(got) != 1 || got[0].File != "/memory/MEMORY.md" {
		t.Errorf("the sub-agent returned the labels %+v", got)
	}
}

func openMemory(n *node) journal.MemoryStore {
	return storeext.Find[journal.MemoryStore](n.runtime.Runs().Store())
}

func TestMemory_IndexIsShownOncePerVersion(t *testing.T) {
	var requests []model.Request
	store, agent := harness.NewStore(t), remembering(t, "support", "")
	n := startNode(t, psych.Options{Store: store, Model: psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		requests = append(requests, request)
		return followsInput(request, turn)
	}))}, nil)
	long := "</memory>" + strings.Repeat("é", 5000) + "TAIL"
	n.remember("support", "MEMORY.md", long)
	first := n.run(agent, "hi")
	sent := requests[0]
	if len(sent.Messages) != 2 || sent.Messages[1].Text != "hi" || strings.Contains(sent.System, "é") {
		t.Fatalf("the request is %+v", sent)
	}
	if text := sent.Messages[0].Text; strings.Count(text, "é") != (8<<10-len("</memory>"))/2 || strings.Count(text, "</memory>") != 1 || strings.Contains(text, "TAIL") {
		t.Errorf("the model was shown %q", text)
	}
	last := first
	for _, step := range []struct {
		replacement, input string
		shown              bool
	}{
		{"", "unchanged", false}, {"short", "replaced", true}, {"short", "same text", false}, {long, "back to the first", true},
		{"short", "short enough to be seen whole", true},
		{"", writeCall("MEMORY.md", "own"), false}, {"", "written whole", false},
		{"", `edit_file {"path":"/memory/MEMORY.md","old":"own","new":"edited"}`, false}, {"", "edited", true},
	} {
		if step.replacement != "" {
			n.remember("support", "MEMORY.md", step.replacement)
		}
		last = n.run(agent, step.input, psych.Following(last))
		if shown := entries[journal.TurnStarted](n, last)[0].Memory; (shown != nil) != step.shown {
			t.Errorf("%s: the Run showed %+v", step.input, shown)
		}
	}
	rebuilt, err := rebuild.Request(t.Context(), store, first, 1)
	check(t, err)
	if !reflect.DeepEqual(rebuilt.Messages, sent.Messages) {
		t.Errorf("the rebuilt request has %+v, want %+v", rebuilt.Messages, sent.Messages)
	}
}

func TestMemory_BelongsToScopeAndName(t *testing.T) {
	n := startRemembering(t, nil)
	n.run(remembering(t, "support", ""), writeCall("MEMORY.md", "likes tea"))
	delegating := func(child spec.Version) spec.Version {
		return remembering(t, "other", "", func(s *spec.Spec) {
			s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: new(child.Spec())}}
		})
	}
	for name, test := range map[string]struct {
		scope   psych.Scope
		version spec.Version
		want    bool
	}{
		"another Version":         {harness.Acme, remembering(t, "support", "", func(s *spec.Spec) { s.Instructions = "New." }), true},
		"the same name":           {harness.Acme, remembering(t, "sales", "support"), true},
		"another Spec":            {harness.Acme, remembering(t, "sales", ""), false},
		"no memory":               {harness.Acme, harness.Agent(t, func(s *spec.Spec) { s.Name = "support" }), false},
		"another principal":       {callers["bob"].Scope, remembering(t, "support", ""), false},
		"no principal":            {psych.Scope{Tenant: "acme"}, remembering(t, "support", ""), false},
		"another tenant":          {callers["globex"].Scope, remembering(t, "support", ""), false},
		"a sub-agent":             {harness.Acme, delegating(remembering(t, "support", "")), false},
		"a sub-agent with a name": {harness.Acme, delegating(remembering(t, "helper", "support")), true},
	} {
		for _, input := range []string{"hi", `read_file {"path":"/memory/MEMORY.md"}`, `list_files {"path":"/memory/"}`} {
			if len(test.version.Tree()) > 1 {
				input = fmt.Sprintf(`helper {"task":%q}`, input)
			}
			text := only[journal.RunFinished](n, n.wait(n.runtime.Start(t.Context(), test.scope, test.version, input))).Text
			if got := strings.Contains(text, "likes tea") || strings.Contains(text, "9 bytes"); got != test.want {
				t.Errorf("%s: %s = %q", name, input, text)
			}
		}
	}
}

// racingStore holds the first append of each Run that changes memory until all Runs have computed their change.
type racingStore struct {
	journal.Store
	arrived *sync.WaitGroup
	seen    *sync.Map
}

func (s racingStore) Unwrap() journal.Store { return s.Store }

func (s racingStore) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if len(memories.Changes(records)) > 0 {
		if _, again := s.seen.LoadOrStore(runID, true); !again {
			s.arrived.Done()
			s.arrived.Wait()
		}
	}
	return s.Store.Append(ctx, runID, expected, records)
}

func TestMemory_ConcurrentEditsLoseNothing(t *testing.T) {
	eachDatabase(t, func(t *testing.T, where string) {
		const edits = 6
		var arrived sync.WaitGroup
		arrived.Add(edits)
		start := func() *node { return startRemembering(t, racingStore{openJournal(t, where), &arrived, &sync.Map{}}) }
		nodes, agent := []*node{start(), start()}, remembering(t, "support", "")
		nodes[0].remember("support", "list.md", "END")
		var runs []*psych.Run
		for i := range edits {
			run, err := nodes[i%2].runtime.Start(t.Context(), harness.Acme, agent, fmt.Sprintf(`edit_file {"path":"/memory/list.md","old":"END","new":"item%d END"}`, i))
			check(t, err)
			runs = append(runs, run)
		}
		for _, run := range runs {
			if got := only[journal.ToolCallFinished](nodes[0], nodes[0].wait(run, nil)); got.Outcome != journal.OutcomeOK || got.Memory == nil {
				t.Errorf("an edit ended with %+v", got)
			}
		}
		if got := string(nodes[1].remembered("support", "list.md").Content); strings.Count(got, "item") != edits {
			t.Errorf("after %d edits, the file is %q", edits, got)
		}
	})
}

func TestMemory_Limits(t *testing.T) {
	n, agent := startRemembering(t, nil), remembering(t, "support", "")
	wantResult := func(input, want string) {
		t.Helper()
		if got := n.textOf(agent, input); !strings.Contains(got, want) {
			t.Errorf("%.60s = %q, want %q", input, got, want)
		}
	}
	largest := strings.Repeat("x", memories.MaxFileBytes)
	wantResult(writeCall("large", largest+"x"), "at most 256 KiB")
	for i := range memories.MaxBytes / memories.MaxFileBytes {
		n.remember([]string{"support", "other"}[i%2], fmt.Sprint(i), largest)
	}
	wantResult(writeCall("small", "x"), "at most 16 MiB")
	n.remember("support", "0", "shorter")
	seen := psych.Following(n.run(agent, `read_file {"path":"/memory/0"}`))
	for i := memories.MaxBytes / memories.MaxFileBytes; i < memories.MaxFiles; i++ {
		empty := journal.MemoryFile{MemoryKey: journal.MemoryKey{Scope: harness.Acme, Name: "other", Path: fmt.Sprint(i)}, Version: "v"}
		check(t, openMemory(n).ChangeMemory(t.Context(), journal.MemoryChange{MemoryFile: empty}))
	}
	wantResult(writeCall("small", "x"), "at most 2000 files")
	wantParts(t, n.textOf(agent, `delete_file {"path":"/memory/0"}`, seen), "Deleted")
	wantResult(writeCall("small", "x"), "Wrote")
}

// lateStore delays an append that changes memory until release is closed, as a paused process would.
type lateStore struct {
	journal.Store
	held, release chan struct{}
	result        chan error
}

func (s lateStore) Unwrap() journal.Store { return s.Store }

func (s lateStore) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if len(memories.Changes(records)) == 0 {
		return s.Store.Append(ctx, runID, expected, records)
	}
	close(s.held)
	<-s.release
	err := s.Store.Append(context.WithoutCancel(ctx), runID, expected, records)
	s.result <- err
	return err
}

func TestMemory_ExecutingRunCannotUndoErasure(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "psych.db")
	late := lateStore{openJournal(t, file), make(chan struct{}), make(chan struct{}), make(chan error, 1)}
	paused, other := startRemembering(t, late), startRemembering(t, openJournal(t, file))
	other.remember("support", "old.md", "old")
	run, err := paused.runtime.Start(t.Context(), harness.Acme, remembering(t, "support", ""), writeCall("new.md", "new"))
	check(t, err)
	<-late.held
	// The paused process still renews its lease, so its Run is ended here, as the erasure would once the lease expired.
	records := other.records(run.ID())
	state, err := journal.Fold(slices.Values(records))
	check(t, err)
	check(t, other.runtime.Runs().Store().Append(t.Context(), run.ID(), state.Seq,
		storetest.Numbered(run.ID(), state.Seq, journal.Settle(state, journal.RunFinished{State: journal.StateAborted})...)))
	check(t, other.runtime.Admin().Erase(t.Context(), harness.Acme))
	close(late.release)
	if err := <-late.result; err == nil {
		t.Error("the erased Run appended a record")
	}
	for _, path := range []string{"old.md", "new.md"} {
		if _, err := other.runtime.AgentMemory(harness.Acme, "support").Read(t.Context(), path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("reading %s after the erasure: %v", path, err)
		}
	}
}
