package a2aserver

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/journal"
)

const (
	defaultPageSize, maxPageSize = 50, 100
	// windowSize is the number of Runs that are sorted together. The protocol orders tasks by their last change,
	// but the store orders Runs by their start, so a listing sorts one window of Runs at a time, newest first.
	windowSize = 1000
)

// position is the content of a page token.
type position struct {
	// Before is the oldest Run of the previous window, and Earlier the number of tasks in all previous windows.
	Before  string `json:"b,omitempty"`
	Earlier int    `json:"n,omitempty"`
	// RunID and ChangedAt are those of the last task listed from this window.
	RunID     string    `json:"r,omitempty"`
	ChangedAt time.Time `json:"t,omitzero"`
}

func (p position) token() string {
	encoded, _ := json.Marshal(p) // the time is that of a record
	return base64.RawURLEncoding.EncodeToString(encoded)
}

func parsePosition(token string) (p position, err error) {
	encoded, err := base64.RawURLEncoding.DecodeString(token)
	if token != "" && (err != nil || json.Unmarshal(encoded, &p) != nil || checkID("", p.Before) != nil) {
		return p, errorf(a2a.ErrInvalidParams, "pageToken must be the nextPageToken of an earlier response")
	}
	return p, nil
}

// ListTasks implements the A2A method. It lists the caller's own tasks. totalSize counts them up to the
// end of the current window. A page of large tasks ends early.
func (h *Handler) ListTasks(ctx context.Context, request *a2a.ListTasksRequest) (*a2a.ListTasksResponse, error) {
	from, err := parsePosition(request.PageToken)
	if err := cmp.Or(err, h.checkTenant(request.Tenant), checkHistoryLength(request.HistoryLength)); err != nil {
		return nil, err
	}
	if request.PageSize < 0 || request.PageSize > maxPageSize {
		return nil, errorf(a2a.ErrInvalidParams, "pageSize must be from 1 to %d", maxPageSize)
	}
	runs, oldest, err := h.window(ctx, request, from.Before)
	if err != nil {
		return nil, err
	}
	page := &a2a.ListTasksResponse{
		Tasks:     []*a2a.Task{},
		TotalSize: from.Earlier + len(runs),
		PageSize:  cmp.Or(request.PageSize, defaultPageSize),
	}
	if from.RunID != "" {
		last := journal.RunInfo{Summary: journal.Summary{RunID: from.RunID, ChangedAt: from.ChangedAt}}
		runs = slices.DeleteFunc(runs, func(run journal.RunInfo) bool { return byLastChange(run, last) <= 0 })
	}
	if oldest != "" {
		page.NextPageToken = position{Before: oldest, Earlier: page.TotalSize}.token()
	}
	pageBytes := 0
	for i, info := range runs {
		if i == page.PageSize || pageBytes > agentrun.MaxHistory {
			from.RunID = runs[i-1].RunID
			from.ChangedAt = runs[i-1].ChangedAt
			page.NextPageToken = from.token()
			break
		}
		task, size, err := h.listed(ctx, request, info)
		pageBytes += size
		switch {
		case errors.Is(err, agentrun.ErrNotFound): // deleted since the search
		case err != nil:
			return nil, err
		case request.Status == a2a.TaskStateUnspecified || request.Status == task.Status.State:
			page.Tasks = append(page.Tasks, task)
		default:
			page.TotalSize--
		}
	}
	return page, nil
}

func byLastChange(a, b journal.RunInfo) int {
	return cmp.Or(b.ChangedAt.Compare(a.ChangedAt), cmp.Compare(a.RunID, b.RunID))
}

// window returns the sorted Runs of one window that may match a request. If another window may follow, it also
// returns the ID of this one's oldest Run.
func (h *Handler) window(ctx context.Context, request *a2a.ListTasksRequest, before string) (runs []journal.RunInfo, oldest string, err error) {
	addressed, err := h.resolveContext(ctx, request.ContextID)
	if err != nil {
		return nil, "", err
	}
	filter := h.Filter()
	filter.Conversation = h.conversationOf(addressed)
	filter.Before = before
	filter.Limit = windowSize
	if runs, err = h.Runs().Search(ctx, filter); len(runs) == windowSize {
		oldest = runs[windowSize-1].RunID
	}
	wanted := request.Status
	if wanted == a2a.TaskStateRejected {
		wanted = a2a.TaskStateCompleted // only a Run's records show a refusal
	}
	runs = slices.DeleteFunc(runs, func(run journal.RunInfo) bool {
		return run.Scope != h.Caller.Scope || (wanted != a2a.TaskStateUnspecified && wanted != stateOf(run.Standing, run.ErrorKind)) ||
			(request.StatusTimestampAfter != nil && run.ChangedAt.Before(*request.StatusTimestampAfter))
	})
	slices.SortFunc(runs, byLastChange)
	return runs, oldest, err
}

// listed returns a task as a listing shows it, and its size, which stays charged until the response is sent.
func (h *Handler) listed(ctx context.Context, request *a2a.ListTasksRequest, info journal.RunInfo) (*a2a.Task, int, error) {
	account := membudget.From(ctx)
	used := account.Used()
	run, err := h.Load(ctx, info.RunID, agentrun.Latest)
	if err != nil {
		return nil, 0, err
	}
	task := taskOf(run, request.HistoryLength)
	task.Status.Timestamp = new(info.ChangedAt)
	if !request.IncludeArtifacts {
		task.Artifacts = nil
	} else {
		task.Artifacts = append(task.Artifacts, h.fileArtifacts(ctx, run, 0)...)
	}
	encoded, err := json.Marshal(task)
	account.RefundTo(used + int64(len(encoded))*membudget.Copies)
	return task, len(encoded), err
}
