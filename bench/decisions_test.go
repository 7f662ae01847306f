package bench_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/tidwall/gjson"
)

var _ = registerGroup("decisions", measureDecisions)

// measureDecisions compares the time until a decision takes effect with the time until a new Run's model request.
func measureDecisions(t testing.TB, e effort) []row {
	d := startDecisions(t)
	side := func(sample func(*hop) time.Duration, to *hop) func() []float64 {
		round := func() []float64 {
			latencies := make([]float64, sized(1, 5))
			for i := range latencies {
				time.Sleep(sized(0, 10*time.Millisecond)) // the previous Run has finished by then
				latencies[i] = sample(to).Seconds() * 1000
			}
			return []float64{median(latencies)}
		}
		if *measuring {
			sample(to) // warm-up
		}
		return round
	}
	medians := e.alternateAll(
		side(d.start, d.worker), side(d.approve, d.worker), side(d.cancel, d.worker),
		side(d.approve, d.full), side(d.cancel, d.full), side(d.interrupt, d.full))
	start := medians[0][0]
	part := func(measure string, side int, target float64) row {
		return atMost(measure, medians[side][0]/start, target, times).with("%.1f ms against %.1f", medians[side][0], start)
	}
	return append(
		worstOf("From a decision until it takes effect, against a start", part("Approve", 1, 4), part("Cancel", 2, 4)),
		worstOf("The same from another node", part("Approve", 3, 8), part("Cancel", 4, 8), part("Interrupt", 5, 8))...)
}

// decisions has two nodes on one database. The only slot of full is occupied, so worker executes every other Run.
type decisions struct {
	t            testing.TB
	worker, full *hop
	// These receive the times at which a response starts to hang, a hanging request is cancelled, and the tool is called.
	hanging, cancelled, called chan time.Time
}

func startDecisions(t testing.TB) *decisions {
	d := &decisions{t: t, hanging: make(chan time.Time, 4), cancelled: make(chan time.Time, 4), called: make(chan time.Time, 4)}
	lister := &agentTools{count: 40}
	tools := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Mcp-Method") == "tools/call" {
			d.called <- time.Now()
		}
		lister.ServeHTTP(w, r)
	}))
	t.Cleanup(tools.Close)
	model := httptest.NewServer(http.HandlerFunc(d.respond))
	t.Cleanup(model.Close)

	const token = "psych_bench"
	tokens := fmt.Sprintf(`- {sha256: "%x", tenant: acme, principal: ann, roles: [operator, approver]}`, sha256.Sum256([]byte(token)))
	config := fmt.Sprintf("store: %q\nmodel: {api: openai, base_url: %q}\nrules: [{name: ask, tools: [s__find_0], then: ask}]\n", startDatabase(t).Database(), model.URL)
	node := func(config string) *hop {
		h := startServerFor(t, runtimeBinary(t), tokens, config, fmt.Sprintf("mcp_servers: [{name: s, url: %q, preload: true}]", tools.URL))
		h.token = token
		return h
	}
	d.full = node(config + "serve: {runs: 1}")
	d.hang(d.full)
	d.worker = node(config)
	return d
}

// respond is the model. It calls the tool after the message "call", and never finishes its response to "hang".
func (d *decisions) respond(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a truncated request has no effect, which fails the benchmark
	at, responder := time.Now(), &agentModel{t: d.t, tools: 1, turns: 1, calls: 1}
	switch gjson.GetBytes(body, "messages.@reverse.0.content").String() {
	case "call":
		responder.stream(w, 0)
	case "hang":
		d.hanging <- at
		w.Header().Set("Content-Type", "text/event-stream")
		for {
			select {
			case <-r.Context().Done():
				d.cancelled <- time.Now()
				return
			case <-time.After(time.Second):
				fmt.Fprint(w, `data: {"choices":[{"index":0,"delta":{"content":"."}}]}`+"\n\n")
				w.(http.Flusher).Flush()
			}
		}
	default:
		responder.chunks = 1
		responder.stream(w, 1)
	}
}

func (d *decisions) post(to *hop, path, body string) (run string) {
	response, err := to.send(d.t.Context(), http.MethodPost, path, http.Header{"Content-Type": {"application/json"}}, body)
	must(d.t, err)
	return gjson.GetBytes(response, "run_id").String()
}

// until posts a request, and returns the time until its effect.
func (d *decisions) until(effect <-chan time.Time, to *hop, path, body string) (run string, latency time.Duration) {
	start := time.Now()
	run = d.post(to, path, body)
	return run, d.await(effect).Sub(start)
}

func (d *decisions) await(effect <-chan time.Time) time.Time {
	select {
	case at := <-effect:
		return at
	case <-time.After(time.Minute):
		d.t.Fatal("a request had no effect")
		return time.Time{}
	}
}

// awaitStatus waits until a Run has a status.
func (d *decisions) awaitStatus(run, status string) {
	for start := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		response, err := d.worker.send(d.t.Context(), http.MethodGet, "/v1/runs/"+run, http.Header{}, "")
		must(d.t, err)
		if gjson.GetBytes(response, "status").String() == status {
			return
		} else if time.Since(start) > time.Minute {
			d.t.Fatalf("the Run is not %s: %s", status, bytes.TrimSpace(response))
		}
	}
}

// hang starts a Run, and returns once it waits for the model.
func (d *decisions) hang(on *hop) (run string, latency time.Duration) {
	return d.until(d.hanging, on, "/v1/runs", `{"spec":"dev","input":"hang"}`)
}

// abort cancels a Run that waits for the model, and returns the time until the model's request is cancelled.
func (d *decisions) abort(to *hop, run string) time.Duration {
	time.Sleep(sized(0, 10*time.Millisecond)) // the node is idle by then
	_, latency := d.until(d.cancelled, to, "/v1/runs/"+run+"/cancel", `{}`)
	d.awaitStatus(run, "aborted")
	return latency
}

func (d *decisions) start(to *hop) time.Duration {
	run, latency := d.hang(to)
	d.abort(to, run)
	return latency
}

func (d *decisions) cancel(to *hop) time.Duration {
	run, _ := d.hang(d.worker)
	return d.abort(to, run)
}

func (d *decisions) approve(to *hop) time.Duration {
	run := d.post(d.worker, "/v1/runs", `{"spec":"dev","input":"call"}`)
	d.awaitStatus(run, "suspended")
	time.Sleep(sized(0, 10*time.Millisecond))
	_, latency := d.until(d.called, to, "/v1/runs/"+run+"/approve", `{}`)
	d.awaitStatus(run, "completed")
	return latency
}

// interrupt returns the time until the model receives the interrupting message.
func (d *decisions) interrupt(to *hop) time.Duration {
	first, _ := d.hang(d.worker)
	time.Sleep(sized(0, 10*time.Millisecond))
	second, latency := d.until(d.hanging, to, "/v1/conversations/"+first+"/messages", `{"input":"hang","mode":"interrupt"}`)
	d.await(d.cancelled)
	d.abort(d.worker, second)
	return latency
}
