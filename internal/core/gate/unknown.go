package gate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// maxShownArguments limits how many characters of an earlier call's arguments the message of a decision quotes.
const maxShownArguments = 400

// Unknown is a tool that has had an unknown outcome, and no approved call since.
type Unknown struct {
	journal.UnknownWrite
	// Until is when the entry expires, if it belongs to a gateway client. It is zero for one of a conversation.
	Until time.Time
}

// OpenUnknown returns the entries of a conversation that are not cleared.
func OpenUnknown(list []journal.UnknownWrite) (open []Unknown) {
	for _, entry := range list {
		if !entry.Cleared {
			open = append(open, Unknown{UnknownWrite: entry})
		}
	}
	return open
}

// EarlierCall returns the entry of a tool in list, or nil.
func EarlierCall(list []Unknown, tool string) *Unknown {
	if i := slices.IndexFunc(list, func(entry Unknown) bool { return entry.Name == tool }); i >= 0 {
		return &list[i]
	}
	return nil
}

// UsesUnknown reports whether any condition reads the variable unknown.
func (r Rules) UsesUnknown() bool {
	inProcess := r.Process.custom != nil && r.Process.custom.usesUnknown
	inTenant := r.Tenant != nil && r.Tenant.usesUnknown
	return inProcess || inTenant
}

// ReadsUnknown reports whether a rule with the given name reads the variable unknown.
func (r Rules) ReadsUnknown(name string) bool {
	return r.anyRule(func(one rule) bool { return one.Name == name && one.readsUnknown() })
}

func (r *rule) readsUnknown() bool { return r.condition != nil && r.condition.UsesUnknown() }

func (c *Call) unknown() []Unknown {
	if c.Unknown == nil {
		return nil
	}
	return c.Unknown()
}

// UnknownNames returns the variable unknown of conditions. Like the variable tool.name, it has [Tool.Full] names.
func (c *Call) UnknownNames() (names []string) {
	for _, entry := range c.unknown() {
		switch {
		case entry.Name == c.Tool.Public: // an entry of an older release has only that name
			names = append(names, c.Tool.Full)
		case entry.Server != "":
			names = append(names, entry.Server+"__"+entry.Tool)
		default:
			names = append(names, entry.Name)
		}
	}
	return names
}

// publicUnknownNames implements [approval.Call.Unknown].
func (c *Call) publicUnknownNames() (names []string) {
	for _, entry := range c.unknown() {
		names = append(names, entry.Name)
	}
	return names
}

// explainUnknown returns a phrase to append to the message of a decision. It shows the earlier call of the same tool, or
// if there is none and orOthers is set, those of the other tools.
func (c *Call) explainUnknown(orOthers bool) string {
	shown := c.unknown()
	if earlier := EarlierCall(shown, c.Tool.Public); earlier != nil {
		shown = []Unknown{*earlier}
	} else if !orOthers {
		return ""
	}
	var text strings.Builder
	for _, entry := range shown[:min(len(shown), maxExplanations)] {
		call := entry.Name
		if entry.Arguments != "" {
			call += " " + truncate.Fit(visible.Arguments([]byte(entry.Arguments)), maxShownArguments)
		}
		fmt.Fprintf(&text, " (the outcome of an earlier call is unknown: %s", call)
		if !entry.Until.IsZero() {
			fmt.Fprintf(&text, "; for a gateway client this lasts one hour, until %s", entry.Until.Format(time.RFC3339))
		}
		text.WriteString(")")
	}
	return text.String()
}

// ClientNotes is the part of a store that [ClientUnknown] needs.
type ClientNotes interface {
	journal.NoteStore
	// NotesWithPrefix returns the notes of exactly this Scope whose names start with prefix.
	NotesWithPrefix(ctx context.Context, scope messages.Scope, prefix string) ([]journal.Note, error)
}

// ClientUnknown stores the unknown outcomes of a gateway client's calls. Each call is a separate Run, and no conversation
// ends the entries, so each is a note that lasts an hour. Clients are identified as in [ClientLabels].
//
// Notes are never replaced. Clearing an entry adds another note, and [journal.MergeUnknown] finds the newest, so concurrent
// calls cannot lose each other's entries.
type ClientUnknown struct {
	Notes ClientNotes
	// Run is the first record of a Run that works for the client. [HasClient] must be true for it.
	Run *journal.RunStarted
	Now time.Time
}

func (c ClientUnknown) prefix(group labelGroup) string {
	return inventory.ClientUnknown.Name(clientSpec(c.Run), group.name, "")
}

// Add stores an entry without its arguments, which stay in the call's Run and are deleted with it.
func (c ClientUnknown) Add(ctx context.Context, entry journal.UnknownWrite) error {
	if c.Notes == nil {
		return unknownUnavailable(errors.ErrUnsupported)
	}
	entry.Arguments = ""
	value, _ := json.Marshal(entry) // its time comes from a clock
	name := entry.Name + "/" + strconv.FormatInt(entry.At.UnixNano(), 10) + "/" + strconv.FormatBool(entry.Cleared)
	_, writes := clientGroups(c.Run)
	for _, group := range writes {
		if err := c.Notes.PutNote(ctx, c.Run.Scope, c.prefix(group)+name, value, inventory.ClientUnknown.Lifetime); err != nil {
			return unknownUnavailable(err)
		}
	}
	return nil
}

// Join returns the entries that apply to a call: those of its own conversation, and the client's that have not expired.
func (c ClientUnknown) Join(ctx context.Context, own []journal.UnknownWrite) ([]Unknown, error) {
	if c.Notes == nil {
		return nil, unknownUnavailable(errors.ErrUnsupported)
	}
	var shared []journal.UnknownWrite
	reads, _ := clientGroups(c.Run)
	for _, group := range reads {
		notes, err := c.Notes.NotesWithPrefix(ctx, c.Run.Scope, c.prefix(group))
		if err != nil {
			return nil, unknownUnavailable(err)
		}
		for _, note := range notes {
			var entry journal.UnknownWrite
			if err := json.Unmarshal(note.Value, &entry); err != nil {
				return nil, unknownUnavailable(err)
			}
			shared = journal.MergeUnknown(shared, entry)
		}
	}
	// Only an approval in the conversation itself clears an entry of the conversation, and that entry does not expire.
	open := OpenUnknown(own)
	for _, entry := range shared {
		until := entry.At.Add(inventory.ClientUnknown.Lifetime)
		if !entry.Cleared && c.Now.Before(until) && !supersedes(own, entry) {
			open = append(open, Unknown{entry, until})
		}
	}
	return open, nil
}

// supersedes reports whether a conversation's own entries make one of its client's redundant: they list the same tool, or
// have cleared that entry.
func supersedes(own []journal.UnknownWrite, shared journal.UnknownWrite) bool {
	return slices.ContainsFunc(own, func(entry journal.UnknownWrite) bool {
		return entry.Name == shared.Name && (!entry.Cleared || !entry.At.Before(shared.At))
	})
}

func unknownUnavailable(err error) error {
	if errors.Is(err, errors.ErrUnsupported) {
		return failure.New(failure.KindInternal,
			"the journal store cannot keep a client's unknown outcomes; it must implement journal.NoteStore and journal.NoteLister", errors.ErrUnsupported)
	}
	return failure.New(failure.KindBusy, "cannot read or store the client's unknown outcomes; try again", err)
}
