package bench_test

import (
	"database/sql"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

var _ = registerGroup("durable", measureDurable)

// measureDurable compares a Run on PostgreSQL with the last release's.
func measureDurable(t testing.TB, _ effort) []row {
	server := startDatabase(t)
	if !*measuring { // CI does not compile the last release's worker, so check only this tree's
		newDurableSide(t, runtimeAgent, server, server.Database()).round(t, 2, 2)
		return nil
	}
	released := filepath.Join(t.TempDir(), "released.test")
	build := exec.Command("go", "test", "-C", filepath.Join(testenv.ReleasedSource(t, testenv.LastRelease), "bench"), "-c", "-vet=off", "-o", released, ".")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the last release's worker: %v\n%s", err, output)
	}
	// Two processes of one program can differ by more than the guard's margin, so each side has several in turn.
	const sets = 5
	var busy, alone durableFigures
	for range sets {
		workers := [...]*durableSide{
			newDurableSide(t, runtimeAgent, server, server.Database()),
			newDurableSide(t, released, server, server.Database(), roleVariable+"="+runtimeAgent),
		}
		busy.add(t, workers, 64, 32, 1.0/sets)
		alone.add(t, workers, 5, 1, 1.0/sets)
		for _, s := range workers {
			must(t, syscall.Kill(s.worker.pid, syscall.SIGKILL)) // its connections would exhaust the server's
		}
	}
	guarded := func(measure string, means durableFigures, figure int, unit string) row {
		ours, before := means[0][figure], means[1][figure]
		return guard(measure, ours, before).with("%.1[2]f %[1]s against %.1[3]f %[1]s", unit, ours, before)
	}
	cpu := guarded("CPU of worker and database per Run against the last release", busy, totalMS, "ms")
	cpu.detail += fmt.Sprintf("; the database's part is %.1f ms", busy[0][databaseMS])
	latency := guarded("Latency of one Run alone against the last release", alone, elapsedMS, "ms")
	latency.detail += fmt.Sprintf("; %.0f commits", alone[0][commits])
	return []row{cpu, latency, guarded("WAL bytes per Run against the last release, 32 concurrent Runs", busy, walKB, "KB")}
}

// durableFigures holds the figures of this tree and of the last release.
type durableFigures [2][requestKB + 1]float64

// add measures seven rounds of each worker after a warm-up, and adds a share of their medians.
func (f *durableFigures) add(t testing.TB, workers [2]*durableSide, runs, concurrency int, share float64) {
	var sides []func() []float64
	for _, s := range workers {
		s.round(t, runs, concurrency)
		sides = append(sides, func() []float64 { return s.round(t, runs, concurrency) })
	}
	medians := effort{rounds: 7}.alternateAll(sides...)
	t.Logf("CPU per Run, %d at a time: %.1f and %.1f ms", concurrency, medians[0][totalMS], medians[1][totalMS])
	for side, figures := range medians {
		if a, b := medians[0][requestKB], figures[requestKB]; math.Abs(a/b-1) > 0.02 {
			t.Errorf("model requests differ by more than 2%%: %.1f KB per Run against %.1f KB", a, b)
		}
		for figure, value := range figures {
			f[side][figure] += share * value
		}
	}
}

// The figures of a round, each per Run.
const (
	totalMS = iota
	databaseMS
	elapsedMS
	walKB
	commits
	requestKB
)

// durableSide is a worker with its own database, model and MCP server.
type durableSide struct {
	worker *process
	server *databaseServer
	tools  *agentTools
	model  *agentModel
}

func newDurableSide(t testing.TB, program string, server *databaseServer, url string, variables ...string) *durableSide {
	random := rand.New(rand.NewPCG(1, 2))
	tools := &agentTools{count: 40, result: issueList(random, 1500)}
	model := &agentModel{t: t, tools: tools.count, turns: 4, calls: 3, chunks: 300, result: tools.result}
	model.tokens = randomWords(random, model.chunks)
	worker := startAgent(t, program, model, serveHTTPS(t, tools, "h2", "http/1.1").URL, append(variables, databaseVariable+"="+url)...)
	return &durableSide{worker, server, tools, model}
}

func (s *durableSide) round(t testing.TB, runs, concurrency int) []float64 {
	wal, transactions := s.server.written(t)
	database, worker, start := s.server.cpu(t), s.worker.cpu(t), time.Now()
	expectAgentLine(t, s.worker.request(t, "runs", runs, concurrency), "done")
	elapsed := time.Since(start)
	worker, database = s.worker.cpu(t)-worker, s.server.cpu(t)-database
	walAfter, transactionsAfter := s.server.written(t)
	if got, want := int(s.tools.calls.Swap(0)), runs*s.model.turns*s.model.calls; got != want {
		t.Errorf("the server received %d calls, want %d", got, want)
	}
	s.model.mu.Lock()
	defer s.model.mu.Unlock()
	figures := []float64{
		totalMS: (worker + database).Seconds() * 1000, databaseMS: database.Seconds() * 1000, elapsedMS: elapsed.Seconds() * 1000,
		walKB: (walAfter - wal) / 1000, commits: transactionsAfter - transactions, requestKB: float64(s.model.requestBytes) / 1000,
	}
	s.model.requestBytes = 0
	for i := range figures {
		figures[i] /= float64(runs)
	}
	return figures
}

var vocabulary = strings.Fields(`the of and to in is that for it as with was on be by at this have from or had not but what all were when we
	there can an your which their if do will each about how up out them then many some so these would other into has more two like see time could
	no make than first been its now people made over did down only way find use may long little very after called just where most know get through
	back much before also around another came work three must because does part even place well such here take why help put different away again
	upload timeout request server customer invoice order payment account report release build branch review failed pending missing update error
	shipping address refund schedule version network storage retry delivery message support contract quarter budget warehouse supplier balance`)

// randomWords returns tokens of text. A repeated word would compress far better than real text.
func randomWords(random *rand.Rand, count int) []string {
	words := make([]string, count)
	for i := range words {
		words[i] = " " + vocabulary[random.IntN(len(vocabulary))]
	}
	return words
}

// issueList returns a tool's result: lines of JSON with random numbers, times and words.
func issueList(random *rand.Rand, size int) string {
	var text strings.Builder
	for text.Len() < size {
		fmt.Fprintf(&text, `{"id":%d,"state":"open","author":"user%d","updated_at":%q,"title":%q,"body":%q}`+"\n",
			random.Uint32(), random.IntN(1000), time.Unix(1780000000+random.Int64N(1e7), 0).UTC().Format(time.RFC3339),
			strings.Join(randomWords(random, 6), ""), strings.Join(randomWords(random, 24), ""))
	}
	return text.String()[:size]
}

// databaseServer is a PostgreSQL server with default settings.
type databaseServer struct {
	*postgrestest.Server
	db         *sql.DB
	postmaster int
}

// selectPostmaster returns the ID of the server's main process.
const selectPostmaster = `SELECT split_part(pg_read_file('postmaster.pid'), E'\n', 1)::integer`

func startDatabase(t testing.TB) *databaseServer {
	s := &databaseServer{Server: postgrestest.Start(t)}
	var err error
	s.db, err = sql.Open("pgx", s.Database())
	must(t, err)
	t.Cleanup(func() { _ = s.db.Close() })
	must(t, s.db.QueryRowContext(t.Context(), selectPostmaster).Scan(&s.postmaster))
	return s
}

// written returns the server's position in its write-ahead log, and its count of writing transactions.
func (s *databaseServer) written(t testing.TB) (bytes, transactions float64) {
	must(t, s.db.QueryRowContext(t.Context(), `SELECT (pg_current_wal_insert_lsn() - '0/0')::float8,
		pg_snapshot_xmax(pg_current_snapshot())::text::float8`).Scan(&bytes, &transactions))
	return bytes, transactions
}

// cpu returns the CPU time of all the server's processes, including those that have exited.
func (s *databaseServer) cpu(t testing.TB) time.Duration {
	total := (&process{pid: s.postmaster}).cpu(t)
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	must(t, err)
	for _, file := range files {
		stat, _ := os.ReadFile(file) // the process may have exited
		switch fields := strings.Fields(string(stat)); {
		case len(fields) < 17 || fields[1] != "(postgres)":
		case integer(fields[0]) == s.postmaster:
			total += time.Duration(integer(fields[15])+integer(fields[16])) * 10 * time.Millisecond // cutime and cstime
		case integer(fields[3]) == s.postmaster:
			used, _ := cpuOf(integer(fields[0]))
			total += used
		}
	}
	return total
}

func integer(text string) int {
	n, _ := strconv.Atoi(text) // the kernel wrote it
	return n
}
