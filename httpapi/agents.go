package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"mime"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/httpapi/internal/a2aserver"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// mountAgentProtocols registers the A2A routes. Package gateway serves agents to MCP clients.
func (a *API) mountAgentProtocols() {
	a.mountOperation("POST /a2a/{spec}", onSpec((*API).callA2A), func(w http.ResponseWriter, status int, problem journal.Error) {
		writeA2A(w, status, new(a2aserver.Call).Failure(a2aError(status, problem)))
	})
	a.mountFunc("GET /a2a/{spec}/.well-known/agent-card.json", a.serveCard)
	a.mountFunc("GET /a2a/{spec}", a.serveCard) // given a URL with a path, the A2A Go SDK fetches the card from it
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		a.mux.HandleFunc(method+" /a2a/{spec}/{$}", a.serveWithoutSlash)
	}
}

// serveWithoutSlash serves /a2a/support/ as /a2a/support. Clients that join URLs add the slash, and many do not
// follow the redirect of a POST.
func (a *API) serveWithoutSlash(w http.ResponseWriter, r *http.Request) {
	r = r.Clone(r.Context())
	r.URL.Path = strings.TrimSuffix(r.URL.Path, "/")
	r.URL.RawPath = strings.TrimSuffix(r.URL.RawPath, "/")
	a.mux.ServeHTTP(w, r)
}

func a2aVersion(r *http.Request) string {
	return cmp.Or(r.Header.Get(a2a.SvcParamVersion), r.URL.Query().Get(a2a.SvcParamVersion))
}

// serveCard responds with an A2A agent card. Clients read the card to learn how to authenticate, so a request without a
// token gets a minimal public card. With a token, it gets the Spec's full card.
func (a *API) serveCard(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") == "" {
		writeJSON(w, http.StatusOK, a2aserver.EncodeCard(a2aserver.PublicCard(r.PathValue("spec"), a.agentURL(r)), a2aVersion(r)))
		return
	}
	a.serve(w, r, func(a *API, r request) (response, error) {
		version, err := a.visibleSpec(r, r.PathValue("spec"))
		return response{body: a2aserver.EncodeCard(a2aserver.Card(version, a.agentURL(r.Request)), a2aVersion(r.Request))}, err
	})
}

// agentURL returns the external URL of the A2A endpoint for the Spec that the request's path names, such as
// https://example.com/a2a/support.
func (a *API) agentURL(r *http.Request) string {
	return a.externalURL(r) + "/a2a/" + url.PathEscape(r.PathValue("spec"))
}

// externalURL returns the base URL for the links in a response: [Options.PublicURL], or else one built from the
// request's Host header. X-Forwarded headers are ignored. Trusting Host is safe, because responses are never cached, so
// a client that forges it only gets wrong links itself.
func (a *API) externalURL(r *http.Request) string {
	origin := url.URL{Scheme: "http", Host: r.Host}
	if r.TLS != nil || a.Proxied {
		origin.Scheme = "https"
	}
	return cmp.Or(a.PublicURL, origin.String())
}

func (a *API) callA2A(r request, version spec.Version) (response, error) {
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" && kind != "application/a2a+json" {
		return response{}, unsupportedMedia("the body must be JSON; send Content-Type: application/json")
	}
	body, err := r.readBody(maxInputBody)
	if err != nil {
		return response{}, err
	}
	call, err := a2aserver.ParseCall(body, a2aVersion(r.Request))
	handler := &a2aserver.Handler{
		Agent:     a.service(r).Agent(version),
		URL:       a.agentURL(r.Request),
		Accepting: a.accepting,
		LimitWait: a.limitWait,
	}
	return response{stream: func(w http.ResponseWriter) {
		if err == nil {
			err = a.respondA2A(w, r, call, handler)
		}
		if err != nil {
			status, shown := a.prepareA2AError(w, r, err)
			if status == http.StatusOK && call.Legacy() && call.Streams() {
				writeBody(w, status, "text/event-stream", fmt.Appendf(nil, "data: %s\n\n", visible.JSON(call.Failure(shown))))
			} else {
				writeA2A(w, status, call.Failure(shown))
			}
		}
	}}, nil
}

// limitWait returns a child of ctx for waiting for a Run. It is done after maxWait, or when the server starts to shut
// down.
func (a *API) limitWait(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := a.untilShutdown(ctx)
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	return ctx, func() { cancel(); stop() }
}

// respondA2A executes an A2A call and writes its result, as one JSON-RPC response or as a stream. If it returns an
// error, it has written nothing, and the caller must write the error.
func (a *API) respondA2A(w http.ResponseWriter, r request, call *a2aserver.Call, handler *a2aserver.Handler) error {
	if call.Waits() {
		handler.Watches = true
		// Reserve the stream slot first, so that a request that exceeds the limit starts no Run.
		done, err := a.limits.open(r.caller.Scope.Tenant)
		if err != nil {
			return err
		}
		defer done()
		_ = r.controller.SetWriteDeadline(time.Now().Add(maxWait + writeTimeout)) // not every writer supports it
	}
	if call.Streams() {
		return a.streamA2A(w, r, call, handler)
	}
	result, err := call.Invoke(r.tracedContext(), handler)
	if err == nil {
		writeA2A(w, http.StatusOK, result)
	}
	return err
}

// streamA2A responds to a streaming A2A call with server-sent events. It waits for the call's first event before it
// writes anything. If the call is rejected, it can therefore still return the error, which is sent with the proper HTTP
// status.
func (a *API) streamA2A(w http.ResponseWriter, r request, call *a2aserver.Call, handler *a2aserver.Handler) error {
	ctx, cancel := context.WithCancel(r.tracedContext())
	defer cancel()
	// iter.Pull2 keeps a reference to the last value that it yielded. An event can hold a large task, which would stay
	// in memory while the stream waits for the next one. So yield pointers, and clear each event after writing it.
	next, stop := iter.Pull2(func(yield func(*a2aserver.Event, error) bool) {
		for event, err := range call.Stream(ctx, handler) {
			if !yield(&event, err) {
				return
			}
		}
	})
	defer stop()
	event, err, more := next()
	if err != nil {
		return err
	}
	a.serveSSE(ctx, w, func(open context.Context, stream *sseWriter) {
		defer context.AfterFunc(open, cancel)()
		for ; more; event, err, more = next() {
			if err != nil && ctx.Err() != nil {
				event.Data = call.Failure(a2a.NewError(a2a.ErrServerError, "the server closed the stream, but the task continues; call SubscribeToTask"))
			} else if err != nil {
				_, shown := a.prepareA2AError(w, r, err)
				event.Data = call.Failure(shown)
			}
			fmt.Fprintf(stream.writer(event.Delta), "data: %s\n\n", visible.JSON(event.Data))
			event.Data = nil
		}
	})
	return nil
}

// prepareA2AError is like prepareError, but returns the error in A2A's form. JSON-RPC clients expect status 200 for an
// error in the call itself, such as invalid parameters or an unknown task. Other errors, such as a rate limit, keep
// their HTTP status.
func (a *API) prepareA2AError(w http.ResponseWriter, r request, err error) (status int, shown *a2a.Error) {
	shown, own := errors.AsType[*a2a.Error](err)
	switch {
	case own && errors.Is(err, a2a.ErrUnauthorized):
		return http.StatusForbidden, shown
	case own:
		return http.StatusOK, shown
	}
	status, problem := a.prepareError(w, r.Request, err)
	code := codeOf(err)
	concernsRun := code == errcode.RunFinished || code == errcode.RunUnfinished || code == errcode.RunNotFound
	if status == http.StatusBadRequest || concernsRun {
		return http.StatusOK, a2a.NewError(a2a.ErrInvalidParams, problem.Message)
	}
	return status, a2aError(status, problem)
}

// a2aKinds maps an HTTP status to the A2A error that is reported with it.
var a2aKinds = map[int]error{
	http.StatusUnauthorized:         a2a.ErrUnauthenticated,
	http.StatusForbidden:            a2a.ErrUnauthorized,
	http.StatusUnsupportedMediaType: a2a.ErrUnsupportedContentType,
	http.StatusInternalServerError:  a2a.ErrInternalError,
}

// a2aError converts an HTTP status and an error of this API to an A2A error with the same message.
func a2aError(status int, problem journal.Error) *a2a.Error {
	kind := a2a.ErrServerError
	if problem.Kind == failure.KindInvalidArguments {
		kind = a2a.ErrInvalidRequest
	}
	return a2a.NewError(cmp.Or(a2aKinds[status], kind), problem.Message)
}

func writeA2A(w http.ResponseWriter, status int, body []byte) {
	writeBody(w, status, "application/json", visible.JSON(body))
}
