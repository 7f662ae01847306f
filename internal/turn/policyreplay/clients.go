package policyreplay

import (
	"context"
	"crypto/sha256"
	"errors"
	"regexp"
	"time"

	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// mayLabelClient reports whether a Run can have given a gateway client a label that it had in the tested period.
func (t *tester) mayLabelClient(run journal.RunInfo) bool {
	isRecent := t.active(run) || run.ChangedAt.After(t.Since.Add(-2*gate.SessionPeriod))
	if !isRecent {
		return false
	}
	return run.Kind != journal.KindGateway || mayBringLabel(t.Gate(run.Scope.Tenant), run.InputPreview)
}

// collectClientLabels notes when a Run and its sub-agents gave labels to their gateway client, if they have one.
func (t *tester) collectClientLabels(ctx context.Context, run journal.RunInfo) (err error) {
	hasClient := run.Kind == journal.KindGateway
	if !hasClient {
		var started *journal.RunStarted
		started, err = runstore.Start(ctx, t.Store, run.RunID)
		hasClient = started != nil && gate.HasClient(started)
	}
	if hasClient {
		r := replay{tester: t, labelsClient: true}
		err = r.readRoot(ctx, run.RunID)
	}
	if isUnreadable(err) && !t.active(run) { // the others are counted when their calls are tested
		t.report.UnreadableRuns++
	}
	if isUnreadable(err) || isDeleted(err, run.RunID) {
		return nil
	}
	return err
}

func (r *replay) client(run *journal.RunStarted) gate.ClientLabels {
	return gate.ClientLabels{Notes: &r.clients, Run: run, Now: r.clients.now}
}

// withClientLabels adds the labels of a Run's gateway client, if it has one.
func (r *replay) withClientLabels(ctx context.Context, run *journal.RunStarted, own []journal.Label, runID, callID string) []journal.Label {
	if gate.HasClient(run) {
		own, _ = r.client(run).Join(ctx, own, r.rules.LabelNames(), runID, callID) // reading clientNotes cannot fail
	}
	return own
}

// labelClient gives the Run's gateway client the labels of an entry that has just been applied.
func (r *replay) labelClient(ctx context.Context, entry journal.Entry) (err error) {
	client := r.client(r.state.Started)
	switch entry := entry.(type) {
	case journal.ToolCallStarted:
		for _, name := range entry.Labels {
			if err == nil {
				err = client.Add(ctx, journal.Label{Name: name, RunID: r.state.RunID, CallID: entry.CallID})
			}
		}
	case journal.Suspended, journal.RunFinished: // the client gets a result
		if run := r.state.Started; run.Client == "" && run.Parent == nil {
			err = client.Receive(ctx, r.state.Labels)
		}
	}
	return errors.Unwrap(err) // the advice to try again does not apply
}

// alteredName matches a public name that [narrow.PublicName] may have shortened or changed.
var alteredName = regexp.MustCompile(`_[0-9a-f]{10}$`)

// mayBringLabel reports whether a gateway call can bring a label, judging only by the name that the client called.
func mayBringLabel(rules gate.Rules, name string) bool {
	return name == "" || toolkind.Reserved(name) || alteredName.MatchString(name) || len(rules.LabelsOf(gate.NewTool(name, "", "", ""))) > 0
}

// clientNotes is the [journal.NoteStore] of gateway clients during a test. It keeps when each note was
// written, because Runs overlap and a call must not see a label from its future.
type clientNotes struct {
	// now is the time of the record that is being replayed.
	now     time.Time
	written map[[16]byte]clientNote
}

type clientNote struct {
	at    int64
	value []byte
}

func noteKey(scope messages.Scope, name string) [16]byte {
	sum := sha256.Sum256(stable.Format("%q %q %s", scope.Tenant, scope.Principal, name))
	return [16]byte(sum[:])
}

var errTooManyClients = errors.New("gateway sessions have too many labels or calls; test one tenant at a time, or a shorter period")

// PutNote implements [journal.NoteStore].
func (n *clientNotes) PutNote(_ context.Context, scope messages.Scope, name string, value []byte, _ time.Duration) error {
	if len(n.written) >= maxClientNotes {
		return errTooManyClients
	}
	if n.written == nil {
		n.written = map[[16]byte]clientNote{}
	}
	n.written[noteKey(scope, name)] = clientNote{n.now.UnixNano(), value}
	return nil
}

// Note implements [journal.NoteStore].
func (n *clientNotes) Note(_ context.Context, scope messages.Scope, name string) ([]byte, error) {
	if note := n.written[noteKey(scope, name)]; note.at <= n.now.UnixNano() {
		return note.value, nil
	}
	return nil, nil
}
