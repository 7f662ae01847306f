package bench_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

var _ = registerGroup("start", measureStart)

// receivedRequest is a request as the model received it.
type receivedRequest struct {
	at   time.Time
	body []byte
}

// measureStart compares the time from POST /v1/runs to the model request with that of a minimal server.
func measureStart(t testing.TB, e effort) []row {
	server := startDatabase(t)
	tools := httptest.NewServer(&agentTools{count: 40})
	t.Cleanup(tools.Close)
	requests, responder := make(chan receivedRequest, 1), &agentModel{t: t, chunks: 1}
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // latency rejects a truncated body
		requests <- receivedRequest{time.Now(), body}
		responder.stream(w, 0)
	}))
	t.Cleanup(model.Close)

	var last []byte
	latency := func(h *hop) float64 {
		start := time.Now()
		_, err := h.send(t.Context(), http.MethodPost, "/v1/runs", http.Header{"Content-Type": {"application/json"}}, `{"spec":"dev","input":"go"}`)
		must(t, err)
		select {
		case request := <-requests:
			if last = request.body; strings.Count(string(last), `"s__find_`) != 40 {
				t.Fatalf("the model request lacks tools: %.400s", last)
			}
			time.Sleep(sized(0, 10*time.Millisecond)) // the Run finishes before the next one starts
			return request.at.Sub(start).Seconds() * 1000
		case <-time.After(time.Minute):
			t.Fatal("the model received no request")
			return 0
		}
	}
	side := func(h *hop) func() float64 {
		round := func() float64 {
			latencies := make([]float64, sized(1, 41))
			for i := range latencies {
				latencies[i] = latency(h)
			}
			return median(latencies)
		}
		round() // warm-up
		return round
	}
	us := side(startServer(t, testenv.RuntimeBinary(t), fmt.Sprintf("store: %q\nmodel: {api: openai, base_url: %q}", server.Database(), model.URL),
		fmt.Sprintf("mcp_servers: [{name: s, url: %q, preload: true}]", tools.URL)))
	file := filepath.Join(t.TempDir(), "request.json")
	must(t, os.WriteFile(file, last, 0o600))
	floor := startRole(t, startFloorRole, server.Database(), model.URL, file)
	ours, theirs := e.alternate(us, side(newHop(t, floor, floor.readLine(t), "", "")))
	return []row{atMost("From `POST /v1/runs` to the model request, against a minimal server", ours/theirs, 3, times).
		with("%.2f ms against %.2f ms", ours, theirs)}
}

// startFloorRole commits each request's body to PostgreSQL, responds, and sends the model a request from a file.
var startFloorRole = registerRole("start floor", func(args []string) error {
	ctx := context.Background()
	request, err := os.ReadFile(args[2])
	if err != nil {
		return err
	}
	pool, err := pgxpool.New(ctx, args[0])
	if err != nil {
		return err
	}
	defer pool.Close()
	if _, err := pool.Exec(ctx, `CREATE TABLE runs (id BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, body BYTEA NOT NULL)`); err != nil {
		return err
	}
	text := string(request)
	return serveUntilEOF(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err == nil {
			_, err = pool.Exec(ctx, `INSERT INTO runs (body) VALUES ($1)`, body)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		go func() { // the benchmark fails if the model receives no request
			if response, err := http.Post(args[1], "application/json", strings.NewReader(text)); err == nil {
				_, _ = io.Copy(io.Discard, response.Body)
				_ = response.Body.Close()
			}
		}()
	}))
})
