package run

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

const (
	simFile = filename.Files + "a.txt"
	// All Runs of a case share one memory. Each edit of simNotes inserts a unique word before the word END.
	simMemoryName = "shared"
	simNotes      = filename.Memory + "notes.md"
)

func (a *simActor) performForTool(one effect) {
	switch e := one.(type) {
	case runHostTool:
		a.runHostTool(e)
	case loadSkill:
		a.work("skill "+e.callID, func(cancelled error) {
			a.m.calls.onHostToolDone(e.callID, HostResult{Text: "Refund."}, cancelled)
		})
	case readOutput:
		a.work("outputRead "+e.callID, func(cancelled error) {
			a.m.calls.onOutputRead(outputRead{callID: e.callID, text: "part", err: cancelled})
		})
	case runFileTool:
		a.runFileTool(e)
	case pollChild:
		a.pollChild(e)
	case stopChildren:
		a.stopChildren(e, time.Now())
	case stopRoot:
		a.tell(a.latency(), "rootStopped", func() {
			if a.run(e.rootID).state.Finished == nil {
				must(runstore.RequestCancel(context.Background(), a.simulation, e.rootID, journal.CancelRequested{ProviderStop: e.reason}))
			}
			a.m.onRootStopped()
		})
	}
}

func (a *simActor) runHostTool(e runHostTool) {
	a.checkStarted(e.callID, e.name)
	truth := a.execute(e.callID)
	truth.isRunning = true
	var delay time.Duration
	var err error
	switch {
	case a.sometimes(faultHungCall, 8):
		delay = time.Minute
		err = errCallTimeout
		truth.lostResponse = true
	case a.sometimes(faultToolErrors, 4):
		err = failure.New(failure.KindMcpToolError, resultOf(e.callID), nil)
	}
	a.workAfter(delay, "hostToolDone "+e.callID, func(error) {
		truth.isRunning = false
		a.m.calls.onHostToolDone(e.callID, HostResult{Text: resultOf(e.callID)}, err)
	})
}

func (a *simActor) runFileTool(e runFileTool) {
	roots := map[string]filetree.Root{
		filename.Files:  filetree.Snapshot{Files: a.state.Files, Limits: filetree.ConversationLimits},
		filename.Memory: a.sharedMemory().Root(),
	}
	tree := filetree.Tree{Roots: roots, Tenant: simScope.Tenant, RunID: a.id}
	done := fileToolDone{callID: e.callID}
	if e.save != nil {
		done.result, done.err = tree.Save(context.Background(), e.save.Save)
	} else {
		done.result, done.err = e.writer.Do(context.Background(), tree, e.request)
	}
	a.work("fileToolDone "+e.callID, func(cancelled error) {
		done.err = cmp.Or(cancelled, done.err)
		a.m.files.onDone(done)
	})
}

func (s *simulation) sharedMemory() memories.Memory {
	return memories.Memory{Store: s.Store, Scope: simScope, Name: simMemoryName}
}

// editMemory plays another conversation that creates or changes simNotes, so that a pending edit of a Run becomes stale.
func (s *simulation) editMemory() {
	text := s.unique("other") + " " + cmp.Or(s.readNotes(), "END")
	_, err := s.sharedMemory().Replace(context.Background(), strings.TrimPrefix(simNotes, filename.Memory), []byte(text), "", false)
	must(err)
}

func (s *simulation) readNotes() string {
	file, _, err := s.sharedMemory().Root().Stat(context.Background(), simNotes)
	must(err)
	return string(file.Data)
}

func (a *simActor) pollChild(e pollChild) {
	a.work("a read of "+e.ID(), func(cancelled error) {
		var report runstore.ChildReport
		if cancelled == nil {
			report = a.readOrCreateChild(e)
		}
		a.tell(a.latency(), "childPolled "+e.Call.CallID, func() { a.m.children.onPolled(e.Call.CallID, report, cancelled) })
	})
}

func (a *simActor) readOrCreateChild(e pollChild) runstore.ChildReport {
	e.LacksLogin = func(string) bool { return !a.loggedIn }
	report, err := e.Poll(context.Background(), a.simulation)
	must(err)
	switch {
	case report.Outcome != nil:
	case report.Missing:
		first, version := e.Start(a.version, e.deadline)
		rejected, err := e.PassFiles(context.Background(), a.simulation, &first)
		must(err)
		if rejected.Outcome != nil {
			return rejected
		}
		a.run(e.ID()).create(first, version, a.rng.IntN(3))
	case report.NeedsResume:
		a.run(e.ID()).resume()
	}
	return report
}

func (a *simActor) stopChildren(e stopChildren, since time.Time) {
	a.tell(a.latency()+min(time.Since(since), time.Second), "childrenStopped", func() {
		stopped, err := runstore.StopChildren(context.Background(), a.simulation, e.open)
		must(err)
		if len(stopped.Stopping) > 0 && time.Since(since) < stopTimeout {
			a.stopChildren(e, since)
			return
		}
		a.m.children.onStopped(stopped)
	})
}

// checkMemory checks that the shared file has each successful edit once, and no other.
func (s *simulation) checkMemory() {
	notes := s.readNotes()
	for _, r := range s.runs {
		for _, truth := range r.truths {
			if truth.name != "edit_file" {
				continue
			}
			want := 0
			if truth.outcome.Outcome == journal.OutcomeOK {
				want = 1
			}
			var edit struct{ New string }
			must(json.Unmarshal([]byte(truth.arguments), &edit))
			if strings.Count(notes, strings.TrimSuffix(edit.New, "END")) != want {
				violate("the memory does not match the outcome of an edit", "%s: %s", r.describe(truth), notes)
			}
		}
	}
}
