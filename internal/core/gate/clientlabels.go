package gate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/quota"
	"github.com/psych-systems/psych-go/journal"
)

// These periods determine how long a gateway client keeps a label, with and without an MCP session. Time is divided
// into fixed periods. A label applies during the period in which a call last added it, and during the next period. So
// it lasts at least one period, and at most two.
const (
	SessionPeriod     = 30 * 24 * time.Hour
	SessionlessPeriod = 24 * time.Hour
)

// Sessionless is the session name for a gateway client that has no MCP session. Such clients cannot be told apart, so
// all those of one caller share their labels.
const Sessionless = "sessionless"

// SessionDigest returns a short hash of a gateway client's session name, which is stored in
// [journal.RunStarted.ClientSession] instead of the name. It returns "" for a client without a session.
func SessionDigest(session string) string {
	if session == "" || session == Sessionless {
		return ""
	}
	sum := sha256.Sum256([]byte(session))
	return hex.EncodeToString(sum[:12])
}

// HasClient reports whether a Run works for an MCP client of the gateway, and so shares labels with that client. That
// is so if the Run is a single tool call of the client, an agent to which the client gave a task, or a sub-agent of
// such an agent.
func HasClient(run *journal.RunStarted) bool { return run.Client != "" || run.AgentClient.Spec != "" }

// ClientLabels stores the labels of a gateway client between its calls. If a client has read a web page in one call,
// the label "untrusted" must apply to its next call too. But each call is a separate Run, with no conversation to hold
// the label. So labels are stored as notes, one for each Scope, Spec, [labelGroup], label and period. The period is
// part of the note's name because the lifetime of an existing note cannot be extended.
type ClientLabels struct {
	// Notes stores the labels. If the journal store does not support notes, it is nil or fails with
	// [errors.ErrUnsupported], and the methods of ClientLabels return an error.
	Notes journal.NoteStore
	// Run is the first record of a Run that works for the client, and so identifies the client. [HasClient] must be
	// true for it.
	Run *journal.RunStarted
	Now time.Time
}

// labelGroup is a set of calls, within one Scope and Spec, that share their labels. Examples are the calls of one MCP
// session, and all calls without a session. period determines how long the group keeps a label.
type labelGroup struct {
	name   string
	period time.Duration
}

// These groups span several clients. A client that uses both /mcp/SPEC and /mcp/SPEC/agent has a separate session on
// each, and the server cannot tell which two sessions belong together. To be safe, each session also adds its labels to
// a group for its whole endpoint, toolSessions or agentSessions, and reads those of the other endpoint's group.
var (
	withoutSession = labelGroup{"", SessionlessPeriod}
	toolSessions   = labelGroup{"tools", SessionlessPeriod}
	agentSessions  = labelGroup{"agent", SessionlessPeriod}
)

// clientSpec returns the name of the Spec that a Run's client has called.
func clientSpec(run *journal.RunStarted) string { return cmp.Or(run.AgentClient.Spec, run.Spec) }

// clientGroups returns the groups from which the labels of a Run's client are read, and the groups to which its new labels
// are written.
func clientGroups(run *journal.RunStarted) (reads, writes []labelGroup) {
	session := run.ClientSession
	same := toolSessions
	other := agentSessions
	if run.Client == "" {
		session = run.AgentClient.Session
		same = agentSessions
		other = toolSessions
	}
	if session == "" {
		return []labelGroup{withoutSession}, []labelGroup{withoutSession}
	}
	own := labelGroup{session, SessionPeriod}
	return []labelGroup{own, other}, []labelGroup{own, same}
}

// note returns the name of the stored note that marks group as having the label. The name includes the number of the
// period that contains the given time.
func (c ClientLabels) note(group labelGroup, label string, at time.Time) string {
	return inventory.ClientLabel.Name(clientSpec(c.Run), group.name, label, strconv.FormatInt(at.UnixNano()/int64(group.period), 10))
}

// Load returns those of the named labels that the client has.
func (c ClientLabels) Load(ctx context.Context, names []string) (labels []journal.Label, err error) {
	for _, name := range names {
		value, err := c.find(ctx, name)
		if err != nil {
			return nil, err
		}
		if value != nil {
			label := journal.Label{Name: name}
			_ = json.Unmarshal(value, &label) // the label applies even if its source is unreadable
			labels = append(labels, label)
		}
	}
	return labels, nil
}

// find returns the value of a note which shows that the client has the label, or nil if it does not have it. It checks
// the previous and the current period of each group that the client reads.
func (c ClientLabels) find(ctx context.Context, label string) ([]byte, error) {
	reads, _ := clientGroups(c.Run)
	for _, group := range reads {
		for _, at := range [...]time.Time{c.Now.Add(-group.period), c.Now} {
			if value, err := c.read(ctx, c.note(group, label, at)); value != nil || err != nil {
				return value, err
			}
		}
	}
	return nil, nil
}

// Join returns all labels that apply to a call: the labels of the call's Run, which are passed in own, followed by the
// client's labels. It looks up only the client's labels that are listed in names.
//
// It omits the client's labels that cannot have influenced the call. For a client's direct tool call, it omits a label
// that the same call added in an earlier attempt. For an agent's call, it omits every label that the agent or its
// sub-agents added. Such a label appears in own once the model has read the result that brought it. Until then it must
// not affect a parallel call of the same model response.
func (c ClientLabels) Join(ctx context.Context, own []journal.Label, names []string, runID, callID string) ([]journal.Label, error) {
	shared, err := c.Load(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return hasLabel(own, name) }))
	if c.Run.Parent != nil {
		runID = c.Run.Parent.Root
	}
	return append(slices.Clip(own), slices.DeleteFunc(shared, func(label journal.Label) bool {
		if c.Run.Client != "" {
			return label.RunID == runID && label.CallID == callID
		}
		return label.RunID == runID || strings.HasPrefix(label.RunID, runID+"-") // as in run_abc-1, the first child of run_abc
	})...), err
}

func hasLabel(labels []journal.Label, name string) bool {
	return slices.ContainsFunc(labels, func(label journal.Label) bool { return label.Name == name })
}

// Add stores that the client has a label. The caller must not send the tool call that brings the label unless Add
// succeeds, or the client could read the result without being labelled.
func (c ClientLabels) Add(ctx context.Context, label journal.Label) error {
	// Just after a period has started, a node whose clock is slightly behind is still in the previous period, and would
	// not look for a note of the new one. So during the first minute, write the note for both periods.
	const clockSkew = time.Minute
	_, writes := clientGroups(c.Run)
	for _, group := range writes {
		for _, name := range slices.Compact([]string{c.note(group, label.Name, c.Now.Add(-clockSkew)), c.note(group, label.Name, c.Now)}) {
			if err := c.write(ctx, name, label, 2*group.period); err != nil {
				return err
			}
		}
	}
	return nil
}

// Receive gives the client the labels of an agent's conversation. It is called when the client gets that agent's
// response, because the response may repeat what the agent has read.
//
// It does not renew a label that the client already has. Each new Run inherits the client's labels and would hand them
// back here, so they would never expire.
func (c ClientLabels) Receive(ctx context.Context, labels []journal.Label) error {
	for _, label := range labels {
		known, err := c.find(ctx, label.Name)
		if known == nil && err == nil {
			err = c.Add(ctx, label)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// write stores a label's note, unless it exists.
func (c ClientLabels) write(ctx context.Context, name string, label journal.Label, lifetime time.Duration) error {
	if known, err := c.read(ctx, name); known != nil || err != nil {
		return err
	}
	value, _ := json.Marshal(label) // it has only strings
	return unavailable(c.Notes.PutNote(ctx, c.Run.Scope, name, value, lifetime))
}

func (c ClientLabels) read(ctx context.Context, name string) ([]byte, error) {
	if c.Notes == nil {
		return nil, unavailable(errors.ErrUnsupported)
	}
	value, err := c.Notes.Note(ctx, c.Run.Scope, name)
	return value, unavailable(err)
}

func unavailable(err error) error {
	if err == nil || errors.Is(err, quota.ErrFull) {
		return err
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return failure.New(failure.KindInternal, "the journal store cannot keep a client's labels; it must implement journal.NoteStore", nil)
	}
	return failure.New(failure.KindBusy, "cannot read or store the client's labels; try again", err)
}

// DescribeLabel returns the text that shows an approver a label and where it came from, such as "untrusted, from
// web__fetch (call c1)". runID is the Run whose call awaits approval. If the label came from another Run, the text
// names that Run too. The result is not escaped.
func DescribeLabel(label journal.Label, runID string) string {
	switch file := label.File; {
	case file != "" && label.Tool == "":
		return label.Name + ", from the file " + file
	case file != "":
		return fmt.Sprintf("%s, from the file %s, which has it from %s (call %s of %s)", label.Name, file, label.Tool, label.CallID, label.RunID)
	case label.Tool == "":
		return label.Name
	case label.CallID == "":
		return label.Name + ", from " + label.Tool
	case label.RunID == runID:
		return fmt.Sprintf("%s, from %s (call %s)", label.Name, label.Tool, label.CallID)
	default:
		return fmt.Sprintf("%s, from %s (call %s of %s)", label.Name, label.Tool, label.CallID, label.RunID)
	}
}
