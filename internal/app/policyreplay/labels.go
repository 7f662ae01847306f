package policyreplay

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// These constants limit the cached labels of finished Runs, and the labels of all gateway clients.
const maxCachedRuns, maxClientNotes = 50_000, 1_000_000

// inherited holds the labels that a Run passes on to a follow-up or a retry.
type inherited struct {
	labels []journal.Label
	// incomplete reports that an earlier Run of the conversation is deleted or unreadable.
	incomplete bool
}

func (t *tester) remember(id string, final inherited) {
	if len(t.finalLabels) >= maxCachedRuns {
		clear(t.finalLabels)
	}
	t.finalLabels[id] = final
}

// inherit returns the labels that a Run starts with under the new rules. It reads the earlier Runs of the
// conversation, back to the first one that is cached.
func (t *tester) inherit(ctx context.Context, started journal.RunStarted) (from inherited, err error) {
	var chain []string
	for t.hasLabels {
		id := cmp.Or(started.Follows, started.Retries)
		var cached bool
		if from, cached = t.finalLabels[id]; cached || id == "" {
			break
		}
		earlier, err := runstore.Start(ctx, t.Store, id)
		if err != nil && !isUnreadable(err) {
			return from, err
		}
		// An ID from an idempotency key can be used again after its Run was deleted, which could form a cycle.
		if earlier == nil || slices.Contains(chain, id) {
			from = t.recordedLabels(started)
			break
		}
		chain, started = append(chain, id), *earlier
	}
	for _, id := range slices.Backward(chain) {
		r := replay{tester: t}
		switch err := r.read(ctx, id, func(journal.RunStarted) (inherited, error) { return from, nil }); {
		case err == nil:
			from = t.finalLabels[id]
		case isUnreadable(err) || isDeleted(err, id):
			from.incomplete = true
		default:
			return from, err
		}
	}
	return from, nil
}

// recordedLabels returns what is known of a Run's labels if its predecessor is missing: the tools that brought its
// recorded labels.
func (t *tester) recordedLabels(started journal.RunStarted) inherited {
	known, rules := inherited{incomplete: true}, t.Gate(started.Scope.Tenant)
	for _, label := range started.Labels {
		for _, label.Name = range rules.LabelsOf(gate.NewTool(label.Tool, "", "", "")) {
			known.labels = addLabel(known.labels, label)
		}
	}
	return known
}

func addLabel(labels []journal.Label, label journal.Label) []journal.Label {
	if slices.ContainsFunc(labels, func(known journal.Label) bool { return known.Name == label.Name }) {
		return labels
	}
	return append(slices.Clip(labels), label)
}

// alteredName matches a public name that [narrow.PublicName] may have shortened or changed.
var alteredName = regexp.MustCompile(`_[0-9a-f]{10}$`)

// mayBringLabel reports whether a gateway call can bring a label, judging only by the name that the client called.
func mayBringLabel(rules gate.Rules, name string) bool {
	return name == "" || narrow.Reserved(name) || alteredName.MatchString(name) || len(rules.LabelsOf(gate.NewTool(name, "", "", ""))) > 0
}

// clientNotes is the [journal.NoteStore] of [gate.ClientLabels] during a test. It keeps only when each note was
// written, because Runs overlap and a call must not see a label from its future.
type clientNotes struct {
	// now is the time of the record that is being replayed.
	now     time.Time
	written map[[16]byte]int64
}

func noteKey(scope messages.Scope, name string) [16]byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", scope.Tenant, scope.Principal, name))
	return [16]byte(sum[:])
}

var errTooManyClients = errors.New("too many gateway sessions have labels; test one tenant at a time, or a shorter period")

// PutNote implements [journal.NoteStore].
func (n *clientNotes) PutNote(_ context.Context, scope messages.Scope, name string, _ []byte, _ time.Duration) error {
	if len(n.written) >= maxClientNotes {
		return errTooManyClients
	}
	if n.written == nil {
		n.written = map[[16]byte]int64{}
	}
	n.written[noteKey(scope, name)] = n.now.UnixNano()
	return nil
}

// Note implements [journal.NoteStore].
func (n *clientNotes) Note(_ context.Context, scope messages.Scope, name string) ([]byte, error) {
	if at, found := n.written[noteKey(scope, name)]; !found || at > n.now.UnixNano() {
		return nil, nil
	}
	return []byte("{}"), nil
}
