package httpapi

import (
	"bufio"
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// batchBytes is how much of a long list of stored records is collected for one write. Each write authenticates the
// caller again, which may verify a signature or query another service, and so is too slow to do for each record.
const batchBytes = 32 << 10

// readRecords lists a Run's records, or streams them if the client accepts server-sent events.
func (a *API) readRecords(r request, found journal.Summary) (response, error) {
	after, err := r.streamPosition()
	if err != nil {
		return response{}, err
	}
	if !strings.Contains(r.Header.Get("Accept"), "text/event-stream") {
		return response{stream: func(w http.ResponseWriter) { a.listRecords(w, r, found.RunID, after) }}, nil
	}
	done, err := a.limits.open(r.caller.Scope.Tenant)
	return response{stream: func(w http.ResponseWriter) {
		defer done()
		a.serveSSE(r.Context(), w, func(ctx context.Context, stream *sseWriter) {
			filter := a.specReader(r).Filter(ctx, found.RunID)
			for event, err := range a.Runtime.Watch(ctx, found.RunID, after, journal.DetailJSON) {
				if err != nil || ctx.Err() != nil {
					a.logFollowError(ctx, found.RunID, err)
					return
				}
				if event.Record.Entry != nil {
					stream.record(filter(event.Record))
				}
			}
		})
	}}, err
}

// listRecords writes the records of the Run id whose sequence numbers exceed after, as {"records": [...]}. It writes
// them as they are read, so that a long journal is never in memory whole.
func (a *API) listRecords(w http.ResponseWriter, r request, id string, after int64) {
	w.Header().Set("Content-Type", "application/json")
	const start = `{"records":[`
	prefix := start
	filter := a.specReader(r).Filter(r.Context(), id)
	batches := bufio.NewWriterSize(w, batchBytes)
	for record, err := range a.runs.Records(r.Context(), id, after, journal.DetailJSON) {
		var data []byte
		if err == nil {
			data, err = servedRecord(filter(record)).MarshalJSON()
		}
		if err != nil && prefix == start {
			a.writeError(w, r.Request, runstore.Failure(err))
			return
		}
		if err == nil {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(streamWriteTimeout)) // not every writer supports it
			_, _ = batches.WriteString(prefix)
			_, err = batches.Write(visible.JSON(data))
		}
		if err != nil {
			panic(http.ErrAbortHandler) // so that the client sees a failed transfer
		}
		prefix = ","
	}
	_, _ = batches.WriteString(strings.TrimSuffix(prefix, ",") + "]}\n")
	if batches.Flush() != nil {
		panic(http.ErrAbortHandler)
	}
}

// servedRecord is a record as the API serves it. A suspended record also has the kind of its wait, which is not stored.
type servedRecord journal.Record

// MarshalJSON implements [json.Marshaler].
func (s servedRecord) MarshalJSON() ([]byte, error) {
	data, err := journal.Record(s).MarshalJSON()
	if wait, ok := s.Entry.(journal.Suspended); ok && err == nil {
		data = append(rawjson.AppendMember(data[:len(data)-1], "kind", rawjson.AppendQuoted(nil, string(waitkind.Of(wait).Kind))), '}')
	}
	return data, err
}

// streamPosition returns the sequence number of the last record that the client already has, from the Last-Event-ID
// header or else the query parameter "after". It is 0 if there is neither.
func (r request) streamPosition() (after int64, err error) {
	after, err = r.number("after")
	if last := r.Header.Get("Last-Event-ID"); last != "" && err == nil {
		if after, err = strconv.ParseInt(last, 10, 64); err != nil || after < 0 {
			return 0, invalid("Last-Event-ID must be a record's sequence number")
		}
	}
	return after, err
}
