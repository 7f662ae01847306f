package run

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/sandbox"
)

// programCalls is what a played program calls: some of it is held, some fails.
var programCalls = []string{"a__find", "a__drop", "list_tools", "c__find", "host", "none", "c__drop", "must"}

// playedProgram is a program in a sandbox that is played. Its code says in which order it
// calls.
type playedProgram struct {
	code string
	// asked counts its calls, answered those of which it has the answer.
	asked    int
	answered map[int]bool
	// order is the calls in the order of their answers.
	order []int
	// ended says that it was ended from outside.
	ended bool
}

// atFirst is how many calls a program makes at once whose further ones each follow from an
// answer.
const atFirst = 3

// programStep is a program that can go on.
type programStep struct{ callID string }

func (programStep) isEffect() {}

// ready reports whether a program can go on without an answer.
func (p *playedProgram) ready() bool {
	switch {
	case p.ended:
		return true
	case p.asked == len(programCalls):
		return len(p.answered) == p.asked || strings.Contains(p.code, "behind")
	case p.code == "by answers":
		return p.asked < atFirst || len(p.answered) > p.asked-atFirst
	default:
		return p.code != "one by one" || len(p.answered) == p.asked
	}
}

// play has a program begin, be answered or be ended.
func (w *world) play(one effect) {
	switch e := one.(type) {
	case runProgram:
		w.programs[e.callID] = &playedProgram{code: e.program.Code, answered: map[int]bool{}}
		w.pending = append(w.pending, programStep{e.callID})
	case endProgram:
		w.end(e.callID)
	case answerProgram:
		w.answerPlayed(e)
	}
}

func (w *world) answerPlayed(e answerProgram) {
	played, runs := w.programs[e.callID]
	if !runs {
		return
	}
	if e.n > played.asked || played.answered[e.n] {
		w.t.Fatalf("the call %d of %s is answered, of %d; before: %v", e.n, e.callID, played.asked, played.answered)
	}
	id := fmt.Sprint(w.state().Turn, " ", e.callID, " ", e.n)
	answer := answerFor(*e.result)
	if before, again := w.told[id]; again && !reflect.DeepEqual(before, answer) && played.code != "by chance" {
		w.t.Fatalf("the call %s was told %+v, and now %+v", id, before, answer)
	}
	w.told[id] = answer
	waited := !played.ready()
	played.answered[e.n], played.order = true, append(played.order, e.n)
	if waited && played.ready() {
		w.pending = append(w.pending, programStep{e.callID})
	}
}

func (w *world) end(callID string) {
	played, runs := w.programs[callID]
	if !runs || played.ended {
		return
	}
	waited := !played.ready()
	played.ended = true
	if waited {
		w.pending = append(w.pending, programStep{callID})
	}
}

func (w *world) endPrograms() {
	for _, callID := range slices.Sorted(maps.Keys(w.programs)) {
		w.end(callID)
	}
}

// stepOf has a program make its next call, or end.
func (w *world) stepOf(step programStep) []effect {
	played, runs := w.programs[step.callID]
	if !runs {
		return nil
	}
	if played.ended || played.asked == len(programCalls) {
		delete(w.programs, step.callID)
		done := programDone{callID: step.callID, result: sandbox.Result{Stdout: played.code}}
		switch {
		case played.ended:
			done.result.Limit = sandbox.LimitWall
		case rapid.IntRange(0, 9).Draw(w.t, "the sandbox fails") == 0:
			done.err = failure.New(failure.KindInternal, "the sandbox could not be made", nil)
		}
		return w.machine.programs.onExit(done, w.now)
	}
	name := programCalls[played.asked]
	if played.code == "by answers" && played.asked >= atFirst {
		name = programCalls[(played.order[played.asked-atFirst]*3+played.asked)%len(programCalls)]
	}
	if played.code == "by chance" {
		name = rapid.SampledFrom(programCalls).Draw(w.t, "by chance")
	}
	played.asked++
	effects := w.machine.programs.onCall(step.callID, played.asked, name, []byte(`{"server":"c"}`))
	if played.ready() {
		w.pending = append(w.pending, step)
	}
	return effects
}

// unusable is why no program can be run, now and then.
func (w *world) unusable() error {
	if rapid.IntRange(0, 9).Draw(w.t, "unusable") > 0 {
		return nil
	}
	return failure.New(failure.KindAccessDenied, "no program can be run here", nil)
}

// notCarriedOut notes that a call may leave again. A program's call does not: the program
// is told.
func (w *world) notCarriedOut(id string) {
	w.sent[id] = 0
	if _, n := splitNestedID(id); n == 0 {
		w.heldBack[id] = w.durable && !w.state().Call(id).Lost // an interrupted attempt may have run
	}
}
