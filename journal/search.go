package journal

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// Searcher is an optional interface of a [Store] that finds Runs and conversations.
type Searcher interface {
	// Search lists the Runs that match filter, newest first.
	Search(ctx context.Context, filter Filter) ([]RunInfo, error)
	// Conversations lists the conversations whose latest Run matches filter, newest Run first. Filter.Metadata may
	// match any one of a conversation's Runs. Filter.Before is the LastRunID of the previous page's last entry.
	// Gateway calls are omitted. The Runs of sub-agents count only toward Tokens and Cost.
	Conversations(ctx context.Context, filter Filter) ([]Conversation, error)
	// Stats totals the Runs that match filter by start time. It returns one bucket for each step
	// from Filter.Since to Filter.Until, which are required, and at most 1,000 buckets. With
	// Filter.Version, it omits draft Runs.
	Stats(ctx context.Context, filter Filter, step time.Duration) ([]Bucket, error)
}

// Kind distinguishes agent Runs, gateway calls and the Runs of sub-agents.
type Kind string

// The kinds. A Run is a gateway call if [RunStarted.Client] is set, and a child if [RunStarted.Parent] is set.
const (
	KindAgent   Kind = "agent"
	KindGateway Kind = "gateway"
	KindChild   Kind = "child"
)

// Filter selects the Runs that match all of its non-zero fields.
type Filter struct {
	Query

	Spec string
	Kind Kind
	// Since (inclusive) and Until (exclusive) limit the start time.
	Since, Until time.Time
	// Metadata selects Runs that have all of these labels.
	Metadata map[string]string
	// Conversation is the ID of a conversation's first Run.
	Conversation string
	// Text selects Runs whose ID, or the first 1,024 bytes of whose input or answer, contain it, ignoring case.
	Text string
	// Failed selects the Runs that [Bucket.Failed] counts.
	Failed bool
	// Version is a hash, or at least 8 of its first digits that no other stored hash starts with. It requires a [Grouper].
	Version string
	// Tool selects the Runs that started a call with this [ToolCallStarted.Name], such as "shop__refund". The call of a
	// sub-agent belongs to the sub-agent's Run. Tool requires a [Grouper].
	Tool string
	// Feedback, if 1 or -1, selects the Runs to which a user gave that score. It requires a [FeedbackStore].
	Feedback int
	// Warning selects the Runs that have recorded a warning with this code, or whose sub-agent has. It requires a
	// [WarningSearcher].
	Warning model.WarningCode
}

// WarningSearcher is an optional interface of a [Searcher] that applies [Filter.Warning], using [WarningsOf].
type WarningSearcher interface {
	// SearchesWarnings only marks the store, and is never called.
	SearchesWarnings()
}

// RunInfo describes a Run in a search result.
type RunInfo struct {
	Summary

	Kind Kind `json:"kind"`
	// InputPreview is the first 200 characters of the input, or the tool name of a gateway call.
	InputPreview string `json:"input_preview"`
	Client       string `json:"client,omitempty"`
	// Conversation is the ID of the conversation's first Run, which may be this one.
	Conversation string            `json:"conversation"`
	Metadata     map[string]string `json:"metadata,omitempty"`
	// DurationMS is the time from start to finish, including waits; 0 for an unfinished Run.
	DurationMS int64 `json:"duration_ms"`
	// Tokens counts input, cached and output tokens.
	Tokens int64   `json:"tokens"`
	Cost   float64 `json:"cost"`
	// Outcome is the outcome of a gateway call.
	Outcome Outcome `json:"outcome,omitempty"`
	// ErrorKind is the kind of the Run's error, or else that of its gateway call.
	ErrorKind failure.Kind `json:"error_kind,omitempty"`
	// Feedback counts the scores that users gave to the Run.
	Feedback FeedbackCounts `json:"feedback,omitzero"`
	// Draft is as in [RunStarted].
	Draft bool `json:"draft,omitempty"`
}

// Conversation describes a Run together with its follow-ups and retries.
type Conversation struct {
	// ID is the ID of the first Run. It remains valid if that Run is deleted.
	ID    string         `json:"id"`
	Scope messages.Scope `json:"scope"`
	// InputPreview and StartedAt are those of the oldest Run.
	InputPreview string    `json:"input_preview"`
	StartedAt    time.Time `json:"started_at"`
	// LastRunID, Spec, Status and ChangedAt are those of the latest Run.
	LastRunID string    `json:"last_run_id"`
	Spec      string    `json:"spec"`
	Status    Status    `json:"status"`
	ChangedAt time.Time `json:"changed_at"`
	RunCount  int64     `json:"run_count"`
	Tokens    int64     `json:"tokens"`
	Cost      float64   `json:"cost"`
	// Draft reports that the conversation consists of draft Runs.
	Draft bool `json:"draft,omitempty"`
	// Thread is a chat client's name for the conversation, if it has one.
	Thread string `json:"thread,omitempty"`
}

// Bucket totals the Runs that started in one interval.
type Bucket struct {
	Start time.Time `json:"start"`
	Runs  int64     `json:"runs"`
	// Finished counts the Runs that have ended. The failure rate is Failed / Finished.
	Finished int64 `json:"finished"`
	// Failed counts failed Runs and gateway calls whose outcome is not [OutcomeOK].
	Failed int64   `json:"failed"`
	Tokens int64   `json:"tokens"`
	Cost   float64 `json:"cost"`
	// P50MS and P95MS are percentiles of the finished Runs' durations, truncated to two
	// significant digits.
	P50MS int64 `json:"p50_ms"`
	P95MS int64 `json:"p95_ms"`
}
