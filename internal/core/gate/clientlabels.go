package gate

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

// A client's label lasts for at least one period after the last call that brought it, and at most two.
const (
	SessionPeriod     = 30 * 24 * time.Hour
	SessionlessPeriod = 24 * time.Hour
)

// Sessionless is the session name that all of a caller's gateway clients without a session share.
const Sessionless = "sessionless"

// SessionDigest returns the value of [journal.RunStarted.ClientSession] for a client's session name.
func SessionDigest(session string) string {
	if session == "" || session == Sessionless {
		return ""
	}
	sum := sha256.Sum256([]byte(session))
	return hex.EncodeToString(sum[:12])
}

// ClientLabels carries labels from one call of a client to the next. Each such call is a Run of its own, so the
// labels are kept in notes, by Scope, Spec and session. A note cannot be renewed, so each period has its own.
type ClientLabels struct {
	// Notes is nil if the store has none. Both methods then fail.
	Notes journal.NoteStore
	Run   *journal.RunStarted
	Now   time.Time
}

func (c ClientLabels) period() time.Duration {
	if c.Run.ClientSession == "" {
		return SessionlessPeriod
	}
	return SessionPeriod
}

// note returns the name of a label's note for the period that is offset periods from now.
func (c ClientLabels) note(label string, offset int64) string {
	return fmt.Sprintf("labels/%s/%s/%s/%d", c.Run.Spec, c.Run.ClientSession, label, c.Now.UnixNano()/int64(c.period())+offset)
}

// Load returns those of the named labels that the client has.
func (c ClientLabels) Load(ctx context.Context, names []string) (labels []journal.Label, err error) {
	for _, name := range names {
		var value []byte
		for offset := int64(-1); offset <= 0 && value == nil; offset++ {
			if value, err = c.read(ctx, c.note(name, offset)); err != nil {
				return nil, err
			}
		}
		if value != nil {
			label := journal.Label{Name: name}
			_ = json.Unmarshal(value, &label) // the label applies even if its source is unreadable
			labels = append(labels, label)
		}
	}
	return labels, nil
}

// Add gives the client a label. The caller must not send the labelled call unless Add succeeds.
func (c ClientLabels) Add(ctx context.Context, label journal.Label) error {
	// A node whose clock is slightly behind must find the label too, so just after a boundary the earlier period
	// also gets a note.
	const clockSkew = time.Minute
	behind := c
	behind.Now = c.Now.Add(-clockSkew)
	for _, name := range slices.Compact([]string{behind.note(label.Name, 0), c.note(label.Name, 0)}) {
		if err := c.write(ctx, name, label); err != nil {
			return err
		}
	}
	return nil
}

// write stores a label's note, unless it exists.
func (c ClientLabels) write(ctx context.Context, name string, label journal.Label) error {
	if known, err := c.read(ctx, name); known != nil || err != nil {
		return err
	}
	value, _ := json.Marshal(label) // it has only strings
	return unavailable(c.Notes.PutNote(ctx, c.Run.Scope, name, value, 2*c.period()))
}

func (c ClientLabels) read(ctx context.Context, name string) ([]byte, error) {
	if c.Notes == nil {
		return nil, failure.New(failure.KindInternal, "the journal store cannot keep a client's labels; it must implement journal.NoteStore", nil)
	}
	value, err := c.Notes.Note(ctx, c.Run.Scope, name)
	return value, unavailable(err)
}

func unavailable(err error) error {
	if err == nil {
		return nil
	}
	return failure.New(failure.KindBusy, "cannot read or store the client's labels; try again", err)
}
