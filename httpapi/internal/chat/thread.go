package chat

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"io"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/parallel"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// These metadata keys link a Run to the client's message that started it, so that a later request can find the Run.
// Each value is a digest: labelMessage of the message's identity, labelContent of its text and files, and labelRequest
// of [Request.Key]. An edited message that keeps its ID has the same labelMessage and a different labelContent.
const (
	labelPrefix  = "psych."
	labelMessage = labelPrefix + "message"
	labelContent = labelPrefix + "content"
	labelRequest = labelPrefix + "request"
)

// UnknownRun is the error for a Run that a request names, but that is not in the caller's Scope, Spec and thread.
type UnknownRun struct{ ID string }

func (u *UnknownRun) Error() string { return "there is no run " + u.ID + " in this thread" }

// Service serves chat requests on behalf of one authenticated caller, using one Spec.
type Service struct {
	agentrun.Agent

	// Refusal, if set, is why this process accepts no new Runs. [Service.Open] then fails with it and changes nothing, unless the
	// request has a new message that stops a Run in progress.
	Refusal error
}

// Cursor identifies the Run that responds to a request, and how much of its output the client already has.
// [Service.Follow] continues from there.
type Cursor struct {
	Run   string
	Known Known
	// Reconnects is set if repeating the request would find the same Run.
	Reconnects bool
	// Observes is set if the request merely follows a Run that an earlier request started. If this client disconnects,
	// the Run must not be cancelled.
	Observes bool
	// dropsMessage becomes [End.DroppedMessage].
	dropsMessage bool
	// These fields tell [Service.noteEnd] which note to write. lone and tracked are the results of [alignment.isLone]
	// and [alignment.tracksDelivery]. repeated is set if the request found an existing Run instead of starting one.
	lone, tracked, repeated bool
	// userReturns is set if a user is expected to come back to this chat after a login; see [agentrun.Service.AwaitUser].
	userReturns bool
}

// Open returns the Run that responds to a request. For a new, edited or regenerated message it admits a Run. Otherwise it
// finds the existing Run and applies the request's replies.
func (s Service) Open(ctx context.Context, r *Request) (Cursor, error) {
	if len(r.Thread) > maxName {
		return Cursor{}, agentrun.Invalid("the thread ID is longer than %d bytes", maxName)
	}
	s.ignoreTools(r)
	s.removeReasoning(r)
	r.markContext(s.ContextEnd)
	name := r.Thread
	if r.FullHistory && r.Thread != "" {
		first := slices.IndexFunc(r.Messages, func(m Message) bool { return m.Role == model.RoleUser })
		if first < 0 {
			return Cursor{}, agentrun.Invalid("the request has no user message")
		}
		r.Thread = "psych.full:" + digest(r.Thread, r.Messages[first].digest())
	}
	a, err := s.align(ctx, r)
	if err != nil {
		return Cursor{}, err
	}
	if !a.namedByID {
		a.name = name
	}
	if err := a.findAnchor(ctx); err != nil {
		return Cursor{}, err
	}
	at, err := a.decideRepeats(ctx)
	if err == nil && at.Run == "" {
		at, err = a.atNotice(ctx)
	}
	if err == nil && at.Run == "" {
		at, err = a.open(ctx)
	}
	if err == nil && at.repeated && s.Refusal != nil { // another process can follow the Run to its end
		return Cursor{}, s.Refusal
	}
	// The user asks for the same response again, as a notice advises after a login. A message that follows a notice is no
	// such request, because it may withdraw the first one.
	repliesToNotice := a.anchor != nil && a.anchor.message < a.last
	if err == nil && at.repeated && !repliesToNotice {
		s.ResumeIfLoggedIn(ctx, at.Run)
	}
	// An existing Run may be a job's, unless this chat decides its waits.
	at.userReturns = !r.IsJob && (!at.repeated || len(r.Replies) > 0)
	at.Reconnects = a.conversation != "" || r.Key != "" || r.Known.Run != ""
	return at, err
}

func (a *alignment) open(ctx context.Context) (Cursor, error) {
	run, err := a.continued(ctx)
	if err == nil && run == "" {
		run, err = a.repeated(ctx)
	}
	at := Cursor{Run: run, Known: a.Known, lone: a.isLone(), tracked: a.tracksDelivery(), repeated: run != ""}
	switch {
	case err != nil:
	case at.repeated && a.Refusal != nil:
		err = a.Refusal
	case at.repeated:
		err = a.reply(ctx, run, a.Request)
	default:
		at.Run, err = a.admit(ctx)
	}
	if a.anchor != nil && at.Run == a.anchor.RunID { // the message steers that Run
		at.Known = a.anchor.known
		at.Observes = true
	}
	if at.Run == a.continuedRun.Run {
		at.Known = a.continuedRun
	}
	return at, err
}

// Unfinished returns the latest Run of a thread, or "" if there is none or it has finished.
func (s Service) Unfinished(ctx context.Context, thread string) (string, error) {
	id, err := s.ConversationOf(ctx, thread)
	if err != nil {
		return "", err
	}
	newest, err := s.Newest(ctx, id)
	if newest == nil || newest.Status.Ended() || newest.Spec != s.Version.Name() {
		return "", err
	}
	return newest.RunID, nil
}

// Stop cancels a Run because the user has stopped its response. Cancelling a Run that is still queued would remove its
// message from the conversation, although the client still shows it. So Stop first waits, for up to 15 seconds, until
// the Run has left the queue. That is usually quick, because the message has interrupted the Runs before it.
func (s Service) Stop(ctx context.Context, run string) error {
	const pollInterval, maxQueued = 20 * time.Millisecond, 15 * time.Second
	for start := time.Now(); time.Since(start) < maxQueued && s.isQueued(ctx, run); {
		time.Sleep(pollInterval)
	}
	return s.Cancel(ctx, run)
}

// Abandon is like [Service.Stop] for a client that has disconnected. It lets the Run continue if its current turn has an
// unfinished call of a backend's function, because the backend is waiting for that Run too.
func (s Service) Abandon(ctx context.Context, run string) error {
	summary, err := s.Runs().Summarize(ctx, run)
	if err != nil {
		return err
	}
	awaitsBackend := slices.ContainsFunc(summary.Calls, func(call journal.Call) bool {
		return call.Finished == nil && runlog.ClientTool(summary.ClientContext().Tools, call.Name).Claimable
	})
	if awaitsBackend {
		return nil
	}
	return s.Stop(ctx, run)
}

// isQueued reports whether a Run waits for the earlier Runs of its conversation. It is false after an error.
func (s Service) isQueued(ctx context.Context, run string) bool {
	summary, _ := s.Runs().Summarize(ctx, run) // Cancel reports the store's error
	return summary != nil && summary.Queued && summary.Finished == nil
}

// alignment holds the state for matching one request against the stored Runs of its thread. It determines whether the
// request repeats an earlier one, continues a suspended Run, or brings a new, edited or regenerated message.
type alignment struct {
	Service
	*Request

	// conversation is the ID of the stored conversation. It comes from the thread ID, or from the Run that the last
	// assistant message refers to (see [anchor]). It is "" if the request has neither.
	conversation string
	// namedByID is set if the client has sent the conversation's own ID in place of a thread's.
	namedByID bool
	// name is the thread's ID as the client sent it.
	name   string
	anchor *anchor
	// continuedRun is the output that the client has of a Run which a new message must steer; see [alignment.findContinued].
	continuedRun Known
	// last is the index of the last user message, and previous that of the user message before it; -1 if there is none.
	last, previous int
	// These are the digests by which Runs are looked up in their metadata. message and content are the labelMessage and
	// labelContent of the last user message. previousMessage is the labelMessage of the user message before it, and
	// request is the labelRequest of the request's key.
	message, content, previousMessage, request string
	// labels has the labelMessage of each user message, at its index in Messages.
	labels []string

	// latest is the thread's newest Run, or nil. attempts holds the Runs that were started for the last user message,
	// newest first. There are several if it was regenerated or edited.
	latest   *journal.RunInfo
	attempts []journal.RunInfo
	// retriesLatest is set if the request is an SDK's retry, and latest is an earlier attempt that made no write.
	retriesLatest bool
}

func (s Service) align(ctx context.Context, r *Request) (*alignment, error) {
	id, err := s.ConversationOf(ctx, r.Thread)
	if err != nil {
		return nil, err
	}
	a := &alignment{Service: s, Request: r, conversation: id, last: -1, previous: -1}
	a.namedByID = id != "" && id == r.Thread
	if r.Key != "" {
		a.request = digest(r.Key)
	}
	a.labels = make([]string, len(r.Messages))
	for i, message := range r.Messages {
		if message.Role != model.RoleUser {
			continue
		}
		a.previous = a.last
		a.last = i
		a.previousMessage = a.message
		if r.Positional {
			a.message = digest(a.previousMessage, message.digest())
		} else {
			a.message = message.label()
		}
		a.labels[i] = a.message
	}
	if a.last >= 0 {
		a.content = r.Messages[a.last].contentLabel()
	}
	return a, nil
}

func (m Message) digest() string {
	if m.original != nil {
		return m.original.digest
	}
	values := []string{m.Text[m.context:]}
	for _, file := range m.Files {
		values = append(values, file.URL, file.Base64)
	}
	return digest(values...)
}

// wholeDigest is like digest, but includes the context before the user's own text.
func (m Message) wholeDigest() string {
	if m.original != nil {
		return m.original.wholeDigest
	}
	m.context = 0
	return m.digest()
}

func digest(values ...string) string {
	hash := sha256.New()
	for _, value := range values {
		hash.Write(binary.AppendUvarint(nil, uint64(len(value))))
		_, _ = io.WriteString(hash, value) // a hash never fails
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}

// filter returns a search filter for the caller's Runs of this Spec. If the request has a conversation, the filter
// matches only that conversation's Runs.
func (a *alignment) filter() journal.Filter {
	filter := a.Filter()
	filter.Conversation = a.conversation
	return filter
}

// find returns the Run with the given ID, or nil unless it belongs to the caller, to this Spec and to the request's
// conversation, if there is one.
func (a *alignment) find(ctx context.Context, run string) (*journal.RunInfo, error) {
	if run == "" {
		return nil, nil
	}
	filter := a.filter()
	filter.RunID = run
	filter.Limit = 1
	found, err := a.Runs().Search(ctx, filter)
	if len(found) == 0 || found[0].Scope != a.Caller.Scope { // in a filter, an empty principal matches every user
		return nil, err
	}
	return &found[0], nil
}

// search returns up to limit of the conversation's Runs for which Metadata[label] == value, newest first.
func (a *alignment) search(ctx context.Context, label, value string, limit int) ([]journal.RunInfo, error) {
	if a.conversation == "" {
		return nil, nil
	}
	filter := a.filter()
	filter.Limit = limit
	filter.Metadata = map[string]string{label: value}
	return a.Runs().Search(ctx, filter)
}

// continued returns the ID of the Run whose output ends the request, such as a tool call together with its result or
// approval. The request continues that Run. continued returns "" if the last user message needs a response instead.
// That is so if the user message comes last or was edited, or if its response is to be regenerated.
func (a *alignment) continued(ctx context.Context) (string, error) {
	run := a.Known.Run
	if a.Known.Implied && a.last >= 0 { // the last user message may be a new one, which takes precedence
		run = ""
	}
	switch {
	case a.last < 0 && run == "":
		return "", agentrun.Invalid("the request has no user message")
	case run == "" && a.last < len(a.Messages)-1:
		return "", agentrun.Invalid("the last message must be from the user, or hold results for calls that this server requested")
	case run == "", a.Regenerate && a.last >= 0:
		return "", nil
	}
	found, err := a.find(ctx, run)
	switch {
	case err != nil:
		return "", err
	case found == nil:
		return "", &UnknownRun{run}
	case a.last >= 0 && found.Metadata[labelMessage] == a.message && !a.hasContent(*found):
		return "", nil // the message was edited in place
	default:
		return run, nil
	}
}

// hasContent reports whether a Run was started for the text and files of the last user message. Older releases ignored
// the end of a message's context in some protocols, so the digest of the whole text matches too.
func (a *alignment) hasContent(run journal.RunInfo) bool {
	stored := run.Metadata[labelContent]
	last := a.Messages[a.last]
	return stored == a.content || (last.context > 0 && stored == last.wholeDigest())
}

// answers reports whether run belongs to this Spec and was started for the user message whose labelMessage digest is
// message.
func (a *alignment) answers(run *journal.RunInfo, message string) bool {
	return run.Spec == a.Version.Name() && run.Metadata[labelMessage] == message
}

// readThread loads a.latest and a.attempts from the store. In a protocol without message IDs, it also looks for an
// earlier use of the request's Idempotency-Key, and returns the newest such Run as the only element of used.
func (a *alignment) readThread(ctx context.Context) (used []journal.RunInfo, err error) {
	findLatest := func() (err error) {
		a.latest, err = a.Newest(ctx, a.conversation)
		return err
	}
	findLabelled := []func() error{func() (err error) {
		a.attempts, err = a.search(ctx, labelMessage, a.message, journal.DefaultLimit)
		return err
	}}
	if a.Positional && a.request != "" { // the key is then the caller's Idempotency-Key
		findLabelled = append(findLabelled, func() (err error) {
			used, err = a.search(ctx, labelRequest, a.request, 1)
			return err
		})
	}
	overlaps := a.previous >= 0 // the client has a history, so the thread probably has Runs
	if overlaps {
		err = parallel.Do(findLatest, findLabelled...)
	} else {
		err = findLatest()
	}
	if err != nil || a.latest == nil {
		a.attempts = nil
		return nil, err
	}
	// The searches ran in parallel. If a concurrent request started a Run for this message between them, latest is that
	// Run but attempts lacks it. Search again in that case.
	missed := a.answers(a.latest, a.message) && !slices.ContainsFunc(a.attempts, func(run journal.RunInfo) bool { return run.RunID == a.latest.RunID })
	if !overlaps || missed {
		err = parallel.Do(findLabelled[0], findLabelled[1:]...)
	}
	if err != nil {
		return nil, err
	}
	a.attempts, err = a.addOriginal(ctx, a.attempts, a.Messages[a.last])
	return used, err
}

// repeated returns the Run that an earlier request started for the same message, or "" if the message needs a new one.
func (a *alignment) repeated(ctx context.Context) (string, error) {
	if a.conversation == "" {
		return "", nil
	}
	used, err := a.readThread(ctx)
	if err != nil || a.latest == nil {
		return "", err
	}
	for _, attempt := range a.attempts {
		if a.request != "" && attempt.Metadata[labelRequest] == a.request && a.hasContent(attempt) {
			return attempt.RunID, nil
		}
	}
	switch {
	case len(used) > 0 && used[0].Metadata[labelMessage] == a.message: // a concurrent request has admitted it since attempts were listed
		return used[0].RunID, nil
	case len(used) > 0:
		return "", agentrun.Invalid("the idempotency key was used for another message of this thread")
	case len(a.attempts) == 0:
		return "", nil
	}
	current := a.attempts[0]
	switch {
	case a.Regenerate, !a.hasContent(current):
		return "", nil
	case !current.Status.Ended() && current.Status != journal.StatusCancelling, len(a.Replies) > 0:
		return current.RunID, nil
	case a.request != "": // a new request for a message that has its response
		return "", nil
	case a.Positional && (current.Status == journal.StatusCancelling || current.Status == journal.Status(journal.StateAborted)):
		return "", nil // the user has stopped it
	case a.Positional && current.Status != journal.Status(journal.StateCompleted) && !a.tracksDelivery():
		return "", nil // the client has no other way to try again
	case a.isLone(), a.tracksDelivery():
		if awaited, err := a.awaited(ctx, current); !awaited || err != nil {
			return "", err
		}
	}
	return current.RunID, nil
}
