package bench_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

var (
	otherBinary = flag.String("runtime", "", "measure the gateway and decisions of this binary instead of the working tree")
	profileDir  = flag.String("profiles", "", "directory in which TestGateway_Profile writes profiles")
)

var _ = registerGroup("gateway", measureGateway)

// gatewayLoad is one round of calls.
type gatewayLoad struct{ size, callers, calls int }

// gatewayLoads lists the loads to measure. A load with one caller goes in the details of the load before it.
//
// A shared machine's speed changes within seconds. The rounds are therefore short and many, so that each side meets the same speeds.
var gatewayLoads = []gatewayLoad{{smallResult, 32, 640}, {smallResult, 1, 60}, {largeResult, 32, 128}, {largeResult, 1, 30}}

// runtimeBinary returns the binary of the flag -runtime, or else that of the working tree.
func runtimeBinary(t testing.TB) string {
	if *otherBinary != "" {
		return *otherBinary
	}
	return testenv.RuntimeBinary(t)
}

// measureGateway compares the CPU time of a gateway call with the last release's. The details add a reverse proxy's.
func measureGateway(t testing.TB, e effort) (rows []row) {
	upstream, binary := startGitHub(t), runtimeBinary(t)
	released := binary // the short form builds no release
	if *measuring {
		released = testenv.ReleasedBinary(t, testenv.LastRelease)
	}
	hops := []*hop{
		startGateway(t, binary, upstream, fewTools), startGateway(t, released, upstream, fewTools), startGateway(t, binary, upstream, manyTools),
		startProxy(t, upstream), startProxy(t, upstream, "pooled"),
	}
	e.rounds = sized(1, 35)
	for _, load := range gatewayLoads {
		load.calls = sized(load.callers, load.calls)
		var sides []func() []float64
		for _, h := range hops {
			h.cpuPerCall(t, load) // warm-up
			sides = append(sides, func() []float64 { return []float64{h.cpuPerCall(t, load)} })
		}
		medians := e.alternateAll(sides...)
		few, before, many, proxy, pooled := medians[0][0], medians[1][0], medians[2][0], medians[3][0], medians[4][0]
		if load.callers == 1 {
			rows[len(rows)-1].detail += fmt.Sprintf("; with one caller, %.2f times the release", few/before)
			continue
		}
		measure := "The same with a 50 KB result"
		if load.size == smallResult {
			measure = "CPU per call with a 100 B result, against the last release"
		}
		rows = append(rows, guard(measure, few, before).with(
			"%.0f µs against %.0f µs; %.0f µs with 351 tools; `httputil.ReverseProxy` takes %.0f µs, or %.0f µs with a buffer pool", few, before, many, proxy, pooled))
	}
	return append(rows, measureDeferredCall(t, e, upstream, binary, released))
}

// measureDeferredCall measures the first load on a large catalogue that is not preloaded, as is the default.
func measureDeferredCall(t testing.TB, e effort, upstream, binary, released string) row {
	load := gatewayLoads[0]
	load.calls = sized(load.callers, load.calls)
	side := func(binary string) func() float64 {
		h := startServer(t, binary, gatewayConfig(upstream), githubServer(upstream, manyTools, false))
		h.deferred = true
		h.cpuPerCall(t, load) // warm-up
		return func() float64 { return h.cpuPerCall(t, load) }
	}
	now, before := e.alternate(side(binary), side(released))
	return guard("CPU per call through `call_tool` with 351 deferred tools, against the last release", now, before).
		with("%.0f µs against %.0f µs, with a 100 B result", now, before)
}

func TestGateway_Profile(t *testing.T) {
	if *profileDir == "" {
		t.Skip("-profiles is not set")
	}
	dir, err := filepath.Abs(*profileDir)
	must(t, err)
	must(t, os.MkdirAll(dir, 0o700))
	overlay, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "runtime")
	must(t, os.WriteFile(overlay, []byte(`{"Replace":{"cmd/runtime/profiling.go":"bench/testdata/profiling/hook.go"}}`), 0o600))
	if output, err := exec.Command("go", "build", "-C", "..", "-ldflags=-w", "-overlay", overlay, "-o", binary, "./cmd/runtime").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	upstream := startGitHub(t)
	proxy := startProxy(t, upstream)
	for _, load := range gatewayLoads {
		name := fmt.Sprintf("%dB-%d", load.size, load.callers)
		t.Run(name, func(t *testing.T) {
			gateway := startGateway(t, binary, upstream, manyTools)
			gateway.cpuPerCall(t, gatewayLoad{load.size, load.callers, load.callers})
			kilobytes, baseline := gateway.allocationPerCall(t, load), proxy.cpuPerCall(t, load)
			load.calls *= 8
			gateway.request(t, filepath.Join(dir, name))
			t.Logf("%.0f µs and %.1f KB per call; proxy %.0f µs", gateway.cpuPerCall(t, load), kilobytes, baseline)
			gateway.request(t)
		})
	}
}

func startGitHub(t testing.TB) (origin string) {
	t.Helper()
	root := os.Getenv("PSYCH_TESTDATA")
	if root == "" {
		t.Skip("PSYCH_TESTDATA is not set")
	}
	return startRole(t, githubRole, filepath.Join(root, "catalogues", "github.json")).readLine(t)
}

// hop is a process between the callers and the MCP server.
type hop struct {
	*process
	origin, path, token string
	client              *http.Client
	// deferred is set for a gateway whose tools can be called only through call_tool.
	deferred bool
}

func newHop(t testing.TB, p *process, origin, path, token string) *hop {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
	t.Cleanup(client.CloseIdleConnections)
	return &hop{process: p, origin: origin, path: path, token: token, client: client}
}

// cpuPerCall applies a load, checks each response and returns the process's CPU time per call in µs.
func (h *hop) cpuPerCall(t testing.TB, load gatewayLoad) float64 {
	t.Helper()
	want, before := []byte(`"text":`+resultText(load.size)), h.cpu(t)
	var calls atomic.Int64
	concurrently(t, load.callers, load.calls/load.callers, func(ctx context.Context) error {
		id := calls.Add(1)
		name := "github__" + calledTool
		arguments := fmt.Sprintf(`{"owner":"acme","repo":"service-%d","state":"OPEN","perPage":%d}`, id, perPage(load.size))
		if h.deferred {
			name = "call_tool"
			arguments = fmt.Sprintf(`{"server":"github","tool":%q,"arguments":%s}`, calledTool, arguments)
		}
		got, err := h.send(ctx, http.MethodPost, h.path, http.Header{
			"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
			"Mcp-Protocol-Version": {"2026-07-28"}, "Mcp-Method": {"tools/call"}, "Mcp-Name": {name},
		}, fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"method":"tools/call","params":{"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28",`+
			`"io.modelcontextprotocol/clientInfo":{"name":"bench","version":"1"},"io.modelcontextprotocol/clientCapabilities":{}},`+
			`"name":%q,"arguments":%s}}`, id, name, arguments))
		if err == nil && (!bytes.Contains(got, want) || !bytes.Contains(got, fmt.Appendf(nil, `"id":%d,`, id))) {
			err = fmt.Errorf("wrong response to call %d: %.400s", id, got)
		}
		return err
	})
	return float64((h.cpu(t) - before).Microseconds()) / float64(calls.Load())
}

// allocationPerCall applies a load and returns what a gateway allocates per call, in KB.
func (h *hop) allocationPerCall(t testing.TB, load gatewayLoad) float64 {
	t.Helper()
	total := func() (count float64) {
		metrics, err := h.send(t.Context(), http.MethodGet, "/metrics", http.Header{"Accept-Encoding": {"identity"}}, "")
		must(t, err)
		_, value, _ := strings.Cut(string(metrics), "\ngo_memstats_alloc_bytes_total ")
		_, err = fmt.Sscan(value, &count)
		must(t, err)
		return count
	}
	before := total()
	h.cpuPerCall(t, load)
	return (total() - before) / 1000 / float64(load.calls)
}

func (h *hop) send(ctx context.Context, method, path string, header http.Header, body string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, h.origin+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header = header
	header.Set("Authorization", "Bearer "+h.token)
	response, err := h.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %.400s", method, path, response.Status, got)
	}
	return got, err
}
