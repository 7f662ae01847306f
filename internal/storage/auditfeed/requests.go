package auditfeed

import (
	"net/http"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

const (
	// countInterval is the time between the lines that count requests.
	countInterval = time.Minute
	// maxRejections limits the rejected requests of one sender that get a line of their own in one interval. A client that
	// retries in a loop could otherwise fill the disk, and thereby stop every tenant's writes.
	maxRejections = 60
)

// Request describes an HTTP request whose response has started.
type Request struct {
	// Caller is zero if the request is unauthenticated.
	Caller   messages.Scope
	Delegate string
	// Method and Route must have few possible values, because requests are counted by route.
	Method, Route string
	IDs           map[string]string
	Status        int
	// Remote is the client's IP address.
	Remote string
}

// requestCounts holds the state of the current interval.
type requestCounts struct {
	// rejections counts each sender's rejected requests that have got a line of their own.
	rejections map[sender]int
	// counts holds the requests that have not.
	counts map[requestKind]int64
}

// sender is the owner of a request's token, or zero if the request is unauthenticated. A delegate can name any number of
// users, so its requests are counted without them.
type sender struct{ tenant, user, delegate string }

func (r Request) sender() sender {
	if r.Delegate != "" {
		return sender{tenant: r.Caller.Tenant, delegate: r.Delegate}
	}
	return sender{tenant: r.Caller.Tenant, user: r.Caller.Principal}
}

// requestKind identifies the requests that one line counts.
type requestKind struct {
	sender
	route  string
	status int
}

// AddRequest adds the line of a request. It only counts most of those that no rate limit restricts: the unauthenticated
// ones, and those that a limit has rejected.
func (f *Feed) AddRequest(r Request) {
	isUnlimited := r.Caller == (messages.Scope{}) || r.Status == http.StatusTooManyRequests
	if isUnlimited && f.count(r) {
		return
	}
	f.add(line{
		Event:    eventRequest,
		Tenant:   r.Caller.Tenant,
		User:     r.Caller.Principal,
		Delegate: r.Delegate,
		Method:   r.Method,
		Route:    r.Route,
		IDs:      r.IDs,
		Status:   r.Status,
		Remote:   r.Remote,
	})
}

// count counts a request and returns true, unless it is one of its sender's first rejections in the interval.
func (f *Feed) count(r Request) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.requests.counts == nil {
		f.requests = requestCounts{rejections: map[sender]int{}, counts: map[requestKind]int64{}}
	}
	from := r.sender()
	isRejection := r.Status == http.StatusUnauthorized || r.Status == http.StatusForbidden || r.Status == http.StatusTooManyRequests
	if isRejection && f.requests.rejections[from] < maxRejections {
		f.requests.rejections[from]++
		return false
	}
	f.requests.counts[requestKind{from, r.Route, r.Status}]++
	return true
}

// reportCounts queues the counts, and starts a new interval. While the backlog is full, it keeps counting instead.
func (f *Feed) reportCounts() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.backlog) <= maxBacklog {
		f.enqueueCounts()
	}
}

// enqueueCounts is like [Feed.reportCounts], but ignores the backlog's limit. The caller holds mu.
func (f *Feed) enqueueCounts() {
	for kind, count := range f.requests.counts {
		event := eventLimited
		if kind.sender == (sender{}) {
			event = eventAnonymous
		}
		f.enqueue(line{
			Event:    event,
			Tenant:   kind.tenant,
			User:     kind.user,
			Delegate: kind.delegate,
			Route:    kind.route,
			Status:   kind.status,
			Count:    count,
		}.encode())
	}
	f.requests = requestCounts{}
}
