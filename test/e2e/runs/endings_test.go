package runs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// earlyEnding is a way in which work stops halfway.
type earlyEnding struct {
	limits spec.Limits
	// last is the call after the work. With a hanging write, the ending finds a call in flight.
	last string
	// want is the kind of the root's error, or "" if it completes.
	want                       failure.Kind
	stops, interrupts, crashes bool
}

var earlyEndings = map[string]earlyEnding{
	"stop":       {last: storeItem(lastItem), stops: true, want: failure.KindCancelled},
	"interrupt":  {last: storeItem(lastItem), interrupts: true, want: failure.KindCancelled},
	"deadline":   {last: storeItem(lastItem), limits: spec.Limits{Deadline: 10 * time.Second}, want: failure.KindDeadlineExceeded},
	"budget":     {last: "spend {}", limits: spec.Limits{MaxTokens: 500_000}, want: failure.KindBudgetExceeded},
	"turn limit": {last: "crm__read {}", limits: spec.Limits{MaxTurns: 4}, want: failure.KindTurnLimit},
	"crash":      {last: storeItem(lastItem), crashes: true},
}

// workHolder says who does the work. calls holds the tools through which the root passes it down.
type workHolder struct {
	calls  []string
	writes int
}

var workHolders = map[string]workHolder{
	"run":                {nil, 3},
	"child":              {[]string{"child"}, 3},
	"grandchild":         {[]string{"child", "leaf"}, 3},
	"program":            {[]string{"run_code"}, 3},
	"child of a program": {[]string{"run_code", "child"}, 3},
	"program of a child": {[]string{"child", "run_code"}, 3},
	"busy child":         {[]string{"child"}, 150},
}

// notes is so long that a list of writes omits its middle, which only the file has.
var notes = strings.Repeat("-", 400) + "the finding" + strings.Repeat("-", 400)

func (h workHolder) script(ending earlyEnding) string {
	var writes []string
	for i := range h.writes {
		writes = append(writes, storeItem(fmt.Sprintf("item-%03d", i)))
	}
	script := harness.Script([]string{"crm__read {}"}, []string{harness.WriteFile("/files/notes.md", notes)}, writes, []string{ending.last})
	for _, tool := range slices.Backward(h.calls) {
		steps := []string{delegate(tool, script)}
		if tool == "run_code" {
			steps[0] = fmt.Sprintf(`run_code {"code":%q}`, script)
		}
		if ending.last != storeItem(lastItem) { // each level above reaches the limit too
			steps = append(steps, ending.last, ending.last, ending.last)
		}
		script = harness.Steps(steps...)
	}
	return script
}

// For each ending and each holder of work, the next message's model can identify each write that the server made, and read
// each file that its request names.
func TestEndings_LeaveEveryWriteAndFile(t *testing.T) {
	for endingName, ending := range earlyEndings {
		for holderName, holder := range workHolders {
			t.Run(endingName+"/"+holderName, func(t *testing.T) {
				if holder.writes > 100 {
					testenv.Bulky(t)
				}
				t.Parallel()
				harness.Virtual(t, func(t testing.TB) { checkEnding(t, ending, holder) })
			})
		}
	}
}

func checkEnding(t testing.TB, ending earlyEnding, holder workHolder) {
	server := newDepot(t)
	shared := harness.NewStore(t)
	store := &crashing{Store: shared, left: 1 << 20}
	first := server.fixture(t, searchable{store}, ending.limits)
	run := first.start(holder.script(ending))
	time.Sleep(2 * time.Second)
	var options []psych.StartOption
	switch {
	case ending.stops:
		run.Cancel()
	case ending.interrupts:
		options = append(options, psych.Interrupt())
	case ending.crashes:
		store.mu.Lock()
		store.left = 0
		store.mu.Unlock()
		_ = first.Close(harness.Timeout(t, time.Second)) // it cannot release its Runs
	}

	second := server.fixture(t, shared, spec.Limits{})
	second.claimRuns()
	id, told := second.audit(run.ID(), options...)
	if _, err := second.Wait(t.Context(), run.ID()); failure.KindOf(err) != ending.want {
		t.Errorf("the Run ended with %v, want %q", err, ending.want)
	}
	stored := server.stored()
	unknown := slices.DeleteFunc(slices.Clone(stored), func(item string) bool { return strings.Contains(told, item) })
	if len(stored) < holder.writes || len(unknown) > 0 || !strings.Contains(told, notes) {
		t.Errorf("of %d writes, the model missed %d, or it missed the notes. It was told %.1500q", len(stored), len(unknown), told)
	}
	file, err := second.Runs().ReadFile(t.Context(), id, "/files/notes.md")
	if err != nil || len(file.Labels) != 1 || file.Labels[0].Name != "private" {
		t.Errorf("the notes have the labels %+v (%v), want private", file.Labels, err)
	}
}

// searchable gives a crashing store the optional interfaces of the one that it wraps.
type searchable struct{ *crashing }

func (s searchable) Unwrap() journal.Store { return s.Store }

// audit sends auditRequest to a conversation, and returns the ID and the text of its Run.
func (f treeFixture) audit(conversation string, options ...psych.StartOption) (id, told string) {
	id, err := f.Send(f.t.Context(), harness.Acme, conversation, f.version, auditRequest, options...)
	testfail.On(f.t, err)
	result, err := f.Wait(harness.Timeout(f.t, 5*time.Minute), id)
	testfail.On(f.t, err)
	return id, result.Text
}

func TestEndings_CompletedChildNamesTheWritesOfItsFailedChild(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newDepot(t).fixture(t, harness.NewStore(t), spec.Limits{MaxTurns: 2})
		for leaf, want := range map[string]bool{
			harness.Steps(storeItem("a"), "crm__read {}"): true,
			harness.Steps("crm__read {}", "crm__read {}"): false,
			harness.Steps(storeItem("a")):                 false,
		} {
			run := f.start(harness.Steps(delegate("child", harness.Steps(delegate("leaf", leaf)))))
			if text := f.wait(run, journal.StateCompleted).Text; handleInText.MatchString(text) != want {
				t.Errorf("after %s, the root read %s", leaf, text)
			}
		}
	})
}

func TestEndings_StoppedChildrenReplaceNoFile(t *testing.T) {
	treeOnEachStore(t, func(t testing.TB, options psych.Options) {
		f := newDepot(t).fixture(t, options.Store, spec.Limits{})
		earlier := f.start(harness.Steps(harness.WriteFile("/files/a.md", "root")))
		f.wait(earlier, journal.StateCompleted)
		// The parent's own call is in flight, so it has not yet polled the child that has completed.
		script := oneTurn(
			delegate("child", harness.Steps(harness.WriteFile("/files/a.md", "completed"))),
			delegate("child", harness.Steps(harness.WriteFile("/files/a.md", "stopped"), storeItem(lastItem))),
			storeItem(lastItem))
		run, err := f.Start(t.Context(), harness.Acme, f.version, script, psych.Following(earlier.ID()))
		testfail.On(t, err)
		time.Sleep(time.Second)
		run.Cancel()
		if got := f.contents(run.ID(), f.wait(run, journal.StateAborted)); got != "a-2.md=completed a-3.md=stopped" {
			t.Errorf("the Run has produced %s", got)
		}
	})
}

func TestEndings_StoppedChildrenStayWithinTheLimitOfFiles(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newDepot(t).fixture(t, harness.NewStore(t), spec.Limits{})
		var children []string
		for child := range 2 {
			var files []string
			for i := range filename.MaxConversationFiles/2 + 1 {
				files = append(files, harness.WriteFile(fmt.Sprintf("/files/%d-%d", child, i), "x"))
			}
			children = append(children, delegate("child", harness.Script(files, []string{storeItem(lastItem)})))
		}
		run := f.start(oneTurn(children...))
		time.Sleep(4 * time.Second)
		run.Cancel()
		result := f.wait(run, journal.StateAborted)
		if !strings.Contains(fmt.Sprint(result.WarningDetails), "file_not_saved") {
			t.Errorf("the warnings are %q", result.Warnings)
		}
		saved := len(result.Files)
		if _, told := f.audit(run.ID()); saved != filename.MaxConversationFiles || !strings.Contains(told, "is full") {
			t.Errorf("%d files were saved, and the model was told %.500s", saved, told)
		}
	})
}

func TestEndings_LongReportOfAChildIsALargeResult(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		server := newDepot(t)
		store := harness.NewStore(t)
		f := server.fixture(t, store, spec.Limits{MaxTurns: 2, WrapUp: true})
		run := f.start(harness.Steps(delegate("child", harness.Steps("crm__read {}", "crm__read {}"))))
		if shown := f.wait(run, journal.StateCompleted).Text; len(shown) > 16<<10 || !strings.HasSuffix(shown, "The sources.") {
			t.Errorf("the parent was shown %d bytes, which end with %s", len(shown), shown[len(shown)-50:])
		}
		if _, told := server.fixture(t, store, spec.Limits{}).audit(run.ID()); strings.Count(told, "A finding.") < 6000 {
			t.Errorf("the model could read %d findings", strings.Count(told, "A finding."))
		}
	})
}
