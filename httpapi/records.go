package httpapi

import (
	"context"
	"net/http"
	"strconv"
	"strings"
)

// readRecords lists a Run's records, or streams them if the client accepts server-sent events.
func (a *API) readRecords(r request) (answer, error) {
	id, after, err := a.streamPosition(r)
	if err != nil {
		return answer{}, err
	}
	if !strings.Contains(r.Header.Get("Accept"), "text/event-stream") {
		records, err := a.Runtime.Runs().Records(r.Context(), id, after)
		return listOf("records", records), err
	}
	done, err := a.limits.open(r.caller.Scope.Tenant)
	return answer{stream: func(w http.ResponseWriter) {
		defer done()
		a.serveSSE(r.Context(), w, func(ctx context.Context, stream *sseWriter) {
			for record, err := range a.Runtime.Follow(ctx, id, after) {
				if err != nil || ctx.Err() != nil {
					return // the client gets the error when it reconnects
				}
				stream.record(record)
			}
		})
	}}, err
}

// streamPosition returns the visible Run that a request names, and the last record that the
// client has received.
func (a *API) streamPosition(r request) (id string, after int64, err error) {
	id = r.PathValue("run")
	if _, err := a.find(r, id); err != nil {
		return "", 0, err
	}
	if after, err = r.number("after"); err != nil {
		return "", 0, err
	}
	if last := r.Header.Get("Last-Event-ID"); last != "" {
		if after, err = strconv.ParseInt(last, 10, 64); err != nil || after < 0 {
			return "", 0, invalid("Last-Event-ID must be a record's sequence number")
		}
	}
	return id, after, nil
}
