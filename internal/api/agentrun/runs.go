package agentrun

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// Runs reads and manages stored Runs for the Go API and the protocol adapters, which do not use the store themselves. It
// does not check access, so an adapter must first find the Run for its caller, as with [Agent.Find].
type Runs struct {
	store    journal.Store
	features *storeext.Features
	// engine is nil in a process that has only opened the store.
	engine *engine.Engine
}

// RunsIn returns the Runs of a store that this process has opened without a runtime.
func RunsIn(store journal.Store) Runs {
	return Runs{store: store, features: new(storeext.Resolve(store))}
}

// RunsOf returns an engine's Runs.
func RunsOf(e *engine.Engine) Runs { return Runs{store: e.Store, features: &e.Features, engine: e} }

// Runs returns the runtime's Runs.
func (s Service) Runs() Runs { return RunsOf(s.Engine) }

// Line returns the IDs of the Runs on a conversation's current branch, oldest first. Their history is what the next
// message continues; see [conversation.Line].
func (r Runs) Line(ctx context.Context, conversationID string) ([]string, error) {
	return conversation.Line(ctx, r.store, r.features.Searcher, conversationID)
}

// Started returns a Run's first entry without its history and binary data, or nil if there is no such Run.
func (r Runs) Started(ctx context.Context, id string) (*journal.RunStarted, error) {
	return runstore.Start(ctx, r.store, id)
}

// CheckRoot fails if a Run belongs to a sub-agent. operation is the verb for the error message, as in "cannot retry run".
func (r Runs) CheckRoot(ctx context.Context, id, operation string) error {
	return runstore.CheckRootID(ctx, r.store, id, operation)
}

// Predecessor returns the ID of the Run that the Run id directly follows in its conversation. It returns "" if it
// follows none, as with a first message or a retry, or if either Run has been deleted.
func (r Runs) Predecessor(ctx context.Context, id string) (string, error) {
	started, err := r.Started(ctx, id)
	if started == nil || started.Follows == "" {
		return "", err
	}
	earlier, err := r.Started(ctx, started.Follows)
	if earlier == nil {
		return "", err
	}
	return started.Follows, nil
}

// Unfinished returns the IDs of the unfinished Runs that lead up to a conversation's newest Run, newest first. Those are
// the queued Runs and the one that they wait for. There may be some even if the newest Run has finished, because a user
// can cancel a queued message.
func (r Runs) Unfinished(ctx context.Context, newest journal.RunInfo) (ids []string, _ error) {
	if newest.Status == journal.Status(journal.StateCompleted) {
		return nil, nil
	}
	for id := newest.RunID; ; {
		run, err := runstore.Find(ctx, r.store, id)
		if run == nil {
			return ids, err
		}
		if run.Finished == nil {
			ids = append(ids, id)
		}
		if !run.Queued {
			return ids, nil
		}
		id = run.Started.Follows
	}
}

// AwaitStart reports whether a queued Run has left the queue. If the Run in progress has been cancelled, it waits a few seconds
// for that; see [runstore.AwaitStart].
func (r Runs) AwaitStart(ctx context.Context, id string) (bool, error) {
	return runstore.AwaitStart(ctx, r.store, id)
}

// Summarize returns a Run's current state without its conversation. The error for an unknown Run matches
// [runlog.ErrUnknownRun].
func (r Runs) Summarize(ctx context.Context, id string) (*runlog.Summary, error) {
	return runstore.Summarize(ctx, r.store, id)
}

// Retain is like [Runs.Summarize], for a caller that keeps the summary: its memory stays charged to the context's account
// until the caller refunds it. observe, which may be nil, is called with each record.
func (r Runs) Retain(ctx context.Context, id string, observe func(journal.Record)) (*runlog.Summary, error) {
	return runstore.Retain(ctx, r.store, id, observe)
}

// FoldOwn passes a Run's records to add, without its history, and keeps retained() bytes of them charged; see
// [runlog.FoldOwn]. Like [Runs.Records], it returns the store's errors unchanged.
func (r Runs) FoldOwn(ctx context.Context, summary *runlog.Summary, first journal.Record, retained func() int64, add func(journal.Record) error) error {
	return runlog.FoldOwn(ctx, r.store, summary, first, retained, add)
}

// Records yields a Run's records after a sequence number, and holds one page of them in memory at a time. It yields the
// store's errors unchanged, so pass them through [runstore.Failure] before a client sees them.
func (r Runs) Records(ctx context.Context, id string, after int64, detail journal.Detail) iter.Seq2[journal.Record, error] {
	return runlog.Each(ctx, r.store, id, after, detail)
}

// Imported returns the earlier messages that a client supplied with the first message of a conversation. count is their
// number, from [journal.RunStarted.Imported]. They can only be read with the rest of the Run, so Imported fails if
// that needs more than 32 MiB.
func (r Runs) Imported(ctx context.Context, id string, count int) ([]model.Message, error) {
	const maxBytes = 32 << 20
	state, err := runstore.State(ctx, r.store, id, maxBytes)
	if err != nil {
		return nil, err
	}
	return state.Conversation[:min(count, len(state.Conversation))], nil
}

// findPart returns the description of an image or file in a Run's records, or the zero Part if none has the digest. The
// store can fetch any Run's content by digest. Looking the digest up in this Run's records first keeps a caller from
// reading another Run's content.
func (r Runs) findPart(ctx context.Context, id, digest string) (model.Part, error) {
	for record, err := range r.Records(ctx, id, 0, journal.DetailAbridged) {
		if err != nil {
			return model.Part{}, runstore.Failure(err)
		}
		parts := runlog.Parts(record)
		if i := slices.IndexFunc(parts, func(part model.Part) bool { return part.Digest == digest }); i >= 0 {
			return parts[i], nil
		}
	}
	return model.Part{}, nil
}

// ReadPart returns an image or file of a Run with its content in Data, or the zero Part if the Run has none with the digest.
func (r Runs) ReadPart(ctx context.Context, id, digest string) (model.Part, error) {
	part, err := r.findPart(ctx, id, digest)
	if part.Digest == "" {
		return model.Part{}, err
	}
	part.Data, err = r.PartData(ctx, part)
	part.StoredBytes = 0
	return part, err
}

// PartData returns the bytes of an image or file that a record refers to. It fetches them from the store if the record
// was read without them.
func (r Runs) PartData(ctx context.Context, part model.Part) ([]byte, error) {
	data, err := runlog.Data(ctx, r.store, part)
	return data, runstore.Failure(err)
}

// AttachmentData is like [Runs.PartData] for a part of the Run id that may come from an outline. Such a part lacks its
// size, which must be charged to the memory account before the data is read.
func (r Runs) AttachmentData(ctx context.Context, id string, part model.Part) (_ []byte, err error) {
	if part.StoredBytes == 0 && len(part.Data) == 0 {
		part.StoredBytes, err = r.features.Internal.PartSize(ctx, part.Digest)
	}
	if errors.Is(err, errors.ErrUnsupported) { // a custom store reports the size only in an abridged record
		part, err = r.findPart(ctx, id, part.Digest)
	}
	if err != nil {
		return nil, runstore.Failure(err)
	}
	return r.PartData(ctx, part)
}

// ErrorMessage returns at most maxBytes of the error with which a Run finished. A gateway Run may have finished without
// an error. The message is then the error of its tool call, or the call's result if the call has no error either. It
// returns "" if the records cannot be read, because the rest of a listing is still useful.
func (r Runs) ErrorMessage(ctx context.Context, info journal.RunInfo, maxBytes int) (message string) {
	detail := journal.DetailOutline
	if info.Kind == journal.KindGateway {
		detail = journal.DetailAbridged
	}
	for record, err := range r.Records(ctx, info.RunID, 1, detail) {
		if err != nil {
			return ""
		}
		var problem *journal.Error
		switch entry := record.Entry.(type) {
		case journal.ToolCallFinished:
			if info.Kind == journal.KindGateway {
				problem = cmp.Or(entry.Error, &journal.Error{Message: entry.Rendered().Result})
			}
		case journal.RunFinished:
			problem = entry.Error
		}
		if problem != nil {
			message = strings.Clone(truncate.Bytes(problem.Message, maxBytes))
		}
	}
	return message
}

// SpecReader returns a [runstore.SpecReader] that lets an operator read every Spec, and any other caller none.
func (r Runs) SpecReader(caller access.Caller) *runstore.SpecReader {
	return &runstore.SpecReader{Store: r.store, ReadsAll: caller.Is(access.Operator)}
}

// TurnRequest returns what the model received in one turn of a Run, as far as reader may read it; see
// [rebuild.RequestFor].
func (r Runs) TurnRequest(ctx context.Context, reader *runstore.SpecReader, id string, turn int) (*rebuild.Turn, error) {
	return rebuild.RequestFor(ctx, reader, id, turn)
}

// EvalCase returns an evaluation case that is made from a Run, as YAML; see [evalcase.Export].
func (r Runs) EvalCase(ctx context.Context, id string) ([]byte, error) {
	return evalcase.Export(ctx, r.store, id)
}

// Store returns the store of the Runs.
func (r Runs) Store() journal.Store { return r.store }

// ReadFile returns a file of a Run's conversation with its content, as that Run has left it so far.
func (r Runs) ReadFile(ctx context.Context, id, path string) (journal.File, error) {
	return runstore.ReadFile(ctx, r.store, id, path)
}

// Delete deletes a finished Run, and records by as the actor in the audit log.
func (r Runs) Delete(ctx context.Context, id, by string) error {
	return runstore.Delete(ctx, r.store, *r.features, r.features.Admin, messages.Scope{Tenant: admin.Platform, Principal: by}, id)
}
