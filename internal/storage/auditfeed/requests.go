package auditfeed

import (
	"net/http"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

const (
	// countInterval is the time between the lines that count unauthenticated requests.
	countInterval = time.Minute
	// maxRejections limits the requests without a valid token that get a line of their own in one interval. Anyone can
	// send those, so without a limit they could fill the disk, and thereby stop all writes.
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

// anonymous holds the unauthenticated requests of the current interval.
type anonymous struct {
	// rejections counts those that have got a line, and counts holds the others.
	rejections int
	counts     map[routeStatus]int64
}

type routeStatus struct {
	route  string
	status int
}

// AddRequest adds the line of a request, or counts an unauthenticated one.
func (f *Feed) AddRequest(r Request) {
	if r.Caller == (messages.Scope{}) && f.countAnonymous(r) {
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

// countAnonymous counts a request and returns true, unless it is one of the interval's first rejected tokens.
func (f *Feed) countAnonymous(r Request) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	isRejection := r.Status == http.StatusUnauthorized || r.Status == http.StatusForbidden
	if isRejection && f.anonymous.rejections < maxRejections {
		f.anonymous.rejections++
		return false
	}
	if f.anonymous.counts == nil {
		f.anonymous.counts = map[routeStatus]int64{}
	}
	f.anonymous.counts[routeStatus{r.Route, r.Status}]++
	return true
}

// reportAnonymous queues the counts, and starts a new interval. While the backlog is full, it keeps counting instead.
func (f *Feed) reportAnonymous() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.backlog > maxBacklog {
		return
	}
	for key, count := range f.anonymous.counts {
		f.enqueue(line{Event: eventAnonymous, Route: key.route, Status: key.status, Count: count}.encode())
	}
	f.anonymous = anonymous{}
}
