package deployment

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/livefile"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// minWatchInterval is the shortest pause between two polls.
	minWatchInterval = 300 * time.Millisecond
	// watchPauseFactor keeps polling large skills to a tenth of one core.
	watchPauseFactor = 9
)

// Watcher publishes edits to the Specs and the files that they include.
//
// It detects an edit by reading the Specs again, because no list of files covers every edit. For example, a new
// directory anywhere under skills/ can add a skill.
type Watcher struct {
	specs    *Specs
	register func(spec.Version) error
	// handled is the state of the files that was last published or rejected.
	handled  string
	interval time.Duration
}

// Watch returns a watcher that checks each Spec with register.
func (p *Specs) Watch(register func(spec.Version) error) *Watcher {
	return &Watcher{specs: p, register: register, handled: describeSpecs(p.all()), interval: minWatchInterval}
}

// Interval returns how long to wait before the next call of Poll.
func (w *Watcher) Interval() time.Duration { return w.interval }

// Poll publishes the Specs if they were edited, once their files are completely written. It returns a line for each
// change. If an edit is invalid, Poll returns its error once, and all Specs keep their Versions.
func (w *Watcher) Poll(ctx context.Context) (changes []string, err error) {
	start := time.Now()
	state, included := w.state()
	w.interval = max(minWatchInterval, watchPauseFactor*time.Since(start))
	if state == w.handled {
		return nil, nil
	}
	files := func() []string {
		paths, _, _ := w.specs.files() // Specs.read reports the error
		return append(paths, included...)
	}
	var found map[string]spec.Version
	err = livefile.LoadStable(ctx, files, func() (err error) {
		state, included = w.state()
		found, _, err = w.specs.read(w.register)
		return err
	})
	if state == w.handled { // the edit was undone
		return nil, nil
	}
	if errors.Is(err, livefile.ErrUnstable) { // the next poll tries again
		return nil, errors.New("the files of the Specs are still being written")
	}
	w.handled = state
	if err == nil {
		err = checkSkillsKept(w.specs.all(), found)
	}
	if err != nil {
		return nil, err
	}
	return describeChanges(*w.specs.current.Swap(&found), found), nil
}

// state returns a text that changes when the Specs or their errors do, and the files that the Specs include.
func (w *Watcher) state() (state string, included []string) {
	found, included, err := w.specs.read(func(spec.Version) error { return nil })
	if err != nil {
		return err.Error(), included
	}
	return describeSpecs(found), included
}

func describeSpecs(specs map[string]spec.Version) string {
	lines := []string{"Specs:"}
	for _, name := range slices.Sorted(maps.Keys(specs)) {
		lines = append(append(lines, specs[name].Hash(), specs[name].OutputOrder()), specs[name].Warnings()...)
	}
	return strings.Join(lines, "\n")
}

// checkSkillsKept fails if a Spec has lost a skill and gained a warning. Parsing skips a skill whose SKILL.md is
// invalid with only a warning, so a half-written file would otherwise remove the skill.
func checkSkillsKept(before, after map[string]spec.Version) error {
	for _, name := range slices.Sorted(maps.Keys(after)) {
		old, known := before[name]
		if !known {
			continue
		}
		kept := skillNames(after[name])
		warnings := newWarnings(old, after[name])
		for _, skill := range skillNames(old) {
			if len(warnings) > 0 && !slices.Contains(kept, skill) {
				return invalid(fmt.Sprintf("the Spec %s would lose the skill %s: %s", name, skill, strings.Join(warnings, "; ")), nil)
			}
		}
	}
	return nil
}

func skillNames(version spec.Version) (names []string) {
	for _, member := range version.Tree() {
		for _, skill := range member.Spec().Skills {
			names = append(names, skill.Name)
		}
	}
	return names
}

func newWarnings(old, version spec.Version) []string {
	return slices.DeleteFunc(slices.Clone(version.Warnings()), func(warning string) bool { return slices.Contains(old.Warnings(), warning) })
}

func describeChanges(before, after map[string]spec.Version) (changes []string) {
	for _, name := range slices.Sorted(maps.Keys(after)) {
		old, known := before[name]
		if !known || old.Hash() != after[name].Hash() {
			changes = append(changes, fmt.Sprintf("published %s as Version %.12s", name, after[name].Hash()))
		} else if old.OutputOrder() != after[name].OutputOrder() {
			changes = append(changes, fmt.Sprintf("published %s with its output_schema in a new order; its Version is unchanged", name))
		}
		changes = append(changes, newWarnings(old, after[name])...)
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, kept := after[name]; !kept {
			changes = append(changes, "stopped publishing "+name)
		}
	}
	if len(changes) == 0 {
		return []string{"the files match the published Specs"}
	}
	return changes
}
