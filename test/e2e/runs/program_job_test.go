package runs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

const jobRecords, jobStopsAt = 500, 332

// bank is a server that counts the credits of each record. A credit with the argument hang takes effect, but gets no
// response, and one with a negative ID fails.
type bank struct {
	*mcptest.Server

	hanging chan struct{}
	mu      sync.Mutex
	credits map[int]int
	checks  int
}

func newBank(t testing.TB) *bank {
	b := &bank{hanging: make(chan struct{}, 1), credits: map[int]int{}}
	credit := asWriteTool(harness.Tool("credit", nil))
	credit.Call = func(ctx context.Context, call mcptest.Call) mcptest.Result {
		id := int(gjson.GetBytes(call.Arguments, "id").Int())
		if id < 0 {
			return mcptest.Raw(`{"isError":true,"content":[{"type":"text","text":"no such record"}]}`)
		}
		b.mu.Lock()
		b.credits[id]++
		b.mu.Unlock()
		if gjson.GetBytes(call.Arguments, "hang").Bool() {
			b.hanging <- struct{}{}
			<-ctx.Done()
		}
		return mcptest.Text("credited")
	}
	check := harness.Tool("check", func(call mcptest.Call) mcptest.Result {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.checks++
		return mcptest.Text(strconv.Itoa(b.credits[int(gjson.GetBytes(call.Arguments, "id").Int())]))
	})
	b.Server = mcptest.NewServer(t, mcptest.Tools(credit, check))
	return b
}

// expectOnce checks that the records below n, and no others, have exactly one credit. It returns the number of checks.
func (b *bank) expectOnce(t testing.TB, n int) (checks int) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for id := range max(n, len(b.credits)) {
		if b.credits[id] != 1 || id >= n {
			t.Fatalf("record %d has %d credits, and %d of %d records have any", id, b.credits[id], len(b.credits), n)
		}
	}
	return b.checks
}

// jobFinisher is a model that runs the program in the first message, and then credits the remaining records. It knows only
// what its request says.
type jobFinisher struct{}

var (
	namedHandle = regexp.MustCompile(`read_tool_output with handle "(writes[^"]*)"`)
	nextOffset  = regexp.MustCompile(`^\[.*continue with offset (\d+)\]`)
	listedID    = regexp.MustCompile(`(?:"id":|id=|\[)(\d+)`)
)

func (jobFinisher) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	var results strings.Builder
	var last model.Message
	var handle string
	for _, message := range request.Messages {
		if message.Role != model.RoleTool {
			continue
		}
		last = message
		if found := namedHandle.FindStringSubmatch(message.Text); found != nil {
			handle = found[1]
		}
		if strings.HasPrefix(message.CallID, "read") {
			_, page, _ := strings.Cut(message.Text, "\n")
			results.WriteString(page)
		} else if gjson.Valid(message.Text) {
			for _, line := range gjson.Get(message.Text, "took_effect").Array() {
				results.WriteString(line.Str + "\n")
			}
		} else {
			results.WriteString(message.Text + "\n")
		}
	}
	read := func(offset string) model.Response {
		return harness.Ask(harness.Call(fmt.Sprint("read", len(request.Messages)), "read_tool_output", fmt.Sprintf(`{"handle":%q,"offset":%s}`, handle, offset)))
	}
	switch {
	case last.CallID == "":
		return harness.Ask(runCodeCall("job", request.Messages[0].Text)), nil
	case strings.HasPrefix(last.CallID, "rest") && !last.Failed:
		return harness.Say("done"), nil
	case namedHandle.MatchString(last.Text):
		return read("0"), nil
	case nextOffset.MatchString(last.Text):
		return read(nextOffset.FindStringSubmatch(last.Text)[1]), nil
	}
	return harness.Ask(runCodeCall(fmt.Sprint("rest", len(request.Messages)), remainingJob(results.String()))), nil
}

// heldFinisher is a [jobFinisher] that responds to no result until release is closed. A hanging call times out before the
// Run's deadline, so a fast machine could otherwise finish the job in the time that is left.
type heldFinisher struct{ release <-chan struct{} }

func (h heldFinisher) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if len(request.Messages) > 1 {
		select {
		case <-h.release:
		case <-ctx.Done():
			return model.Response{}, ctx.Err()
		}
	}
	return jobFinisher{}.Generate(ctx, request, onText)
}

// remainingJob returns the program that credits the records which the given lists of writes lack.
func remainingJob(lists string) string {
	var done, unknown []string
	for line := range strings.Lines(lists) {
		for _, found := range listedID.FindAllStringSubmatch(line, -1) {
			if strings.Contains(line, "unknown") {
				unknown = append(unknown, found[1])
			} else if !strings.Contains(line, `"outcome":"error"`) {
				done = append(done, found[1])
			}
		}
	}
	return fmt.Sprintf(`done = [%s] + [n for n in set([%s]) if await crm__check(id=n) != "0"]
len(await asyncio.gather(*[crm__credit(id=n, amount=5) for n in range(%d) if n not in done]))`,
		strings.Join(done, ","), strings.Join(unknown, ","), jobRecords)
}

// jobThat returns a job that executes a statement when it reaches jobStopsAt.
func jobThat(statement string) string {
	return fmt.Sprintf("for n in range(%d):\n  if n == %d: %s\n  await crm__credit(id=n, amount=5)", jobRecords, jobStopsAt, statement)
}

const hangingCredit = "await crm__credit(id=n, amount=5, hang=True)"

func newJobRuntime(t testing.TB, store journal.Store, port model.Port, box sandbox.Sandbox) *psych.Runtime {
	return newDurableRuntime(t, store, psych.UseModel(port), func(o *psych.Options) {
		o.Sandbox = box
		o.Approvals = harness.NoHolds
	})
}

func TestProgram_StoppedJobIsFinished(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		statement      string
		wall, deadline time.Duration
		state          journal.RunState
		maxChecks      int
	}{
		"exception": {statement: "raise ValueError(n)", state: journal.StateCompleted},
		"wall":      {statement: "await asyncio.sleep(3600)", wall: 6 * time.Second, state: journal.StateCompleted},
		"Stop":      {statement: hangingCredit, state: journal.StateAborted, maxChecks: 1},
		"deadline":  {statement: hangingCredit, deadline: 6 * time.Second, state: journal.StateFailed, maxChecks: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			box := newSandbox(t, sandbox.Limits{Wall: test.wall})
			server := newBank(t)
			stopped := make(chan struct{})
			var finisher model.Port = jobFinisher{}
			if test.deadline > 0 {
				finisher = heldFinisher{stopped}
			}
			runtime := newJobRuntime(t, harness.NewStore(t), finisher, box)
			version := harness.Agent(t, func(s *spec.Spec) {
				harness.WithPrograms(nil)(s)
				s.Limits.Deadline = test.deadline
			}, harness.ServerSpec(server.Server))
			run, err := runtime.Start(t.Context(), harness.Acme, version, jobThat(test.statement))
			testfail.On(t, err)
			if test.state == journal.StateAborted {
				<-server.hanging
				run.Cancel()
			}
			if result, err := run.Wait(t.Context()); result.State != test.state {
				t.Fatalf("the Run is %+v: %v", result, err)
			}
			close(stopped)
			if test.state != journal.StateCompleted {
				version = harness.Agent(t, harness.WithPrograms(nil), harness.ServerSpec(server.Server))
				textOfRun(t, runtime, version, "continue", psych.Following(run.ID()))
			}
			if checks := server.expectOnce(t, jobRecords); checks > test.maxChecks {
				t.Errorf("the model checked %d records", checks)
			}
		})
	}
}

// textOfRun returns the ID and the final text of a Run that must complete.
func textOfRun(t testing.TB, runtime *psych.Runtime, version spec.Version, input string, options ...psych.StartOption) (id, text string) {
	t.Helper()
	run, err := runtime.Start(t.Context(), harness.Acme, version, input, options...)
	testfail.On(t, err)
	result, err := run.Wait(t.Context())
	if result.State != journal.StateCompleted {
		t.Fatalf("the Run is %+v: %v", result, err)
	}
	return run.ID(), result.Text
}

// programCommand returns the command with which a binary runs a program against server. Its store is runs.db in the
// command's directory, and settings is added to its configuration.
func programCommand(t *testing.T, binary string, server *bank, code, settings string) *exec.Cmd {
	mock := mcptest.NewModel(t)
	mock.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
		return mcptest.Ask(mcptest.ModelCall{ID: "job", Name: "run_code", Arguments: runCodeCall("", code).Arguments})
	})
	cmd := exec.CommandContext(t.Context(), binary, "run", "agent.yaml", "--config", "runtime.yaml", "--input", "go")
	cmd.Dir = t.TempDir()
	for name, text := range map[string]string{
		"agent.yaml": "name: agent\nmodel: m\ncode_execution: {approvals: suspend}\nmcp_servers: [{name: crm, url: '" + server.URL() + "'}]\n",
		"runtime.yaml": "egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\nstore: 'sqlite:runs.db'\n" +
			"model: {api: openai, base_url: '" + mock.URL() + "'}\n" + settings,
	} {
		testfail.On(t, os.WriteFile(filepath.Join(cmd.Dir, name), []byte(text), 0o600))
	}
	return cmd
}

// runOfCommand returns the store of a [programCommand] that has exited, and the ID of its Run.
func runOfCommand(t *testing.T, cmd *exec.Cmd) (journal.Store, string) {
	store, err := sqlite.Open(t.Context(), filepath.Join(cmd.Dir, "runs.db"))
	testfail.On(t, err)
	t.Cleanup(func() { testfail.Note(t, store.Close()) })
	runs, err := store.Runs(t.Context(), journal.Query{})
	if len(runs) != 1 {
		t.Fatalf("the store has %d Runs: %v", len(runs), err)
	}
	return store, runs[0].RunID
}

func TestProgram_KilledJobIsFinished(t *testing.T) {
	t.Parallel()
	box := newSandbox(t, sandbox.Limits{})
	server := newBank(t)
	cmd := programCommand(t, testenv.RuntimeBinary(t), server, jobThat(hangingCredit), "approvals: {selectors: []}\n")
	testfail.On(t, cmd.Start())
	harness.WaitFor(t, func() bool { return len(server.hanging) > 0 })
	testfail.On(t, cmd.Process.Kill())
	_ = cmd.Wait() // it reports the signal

	store, id := runOfCommand(t, cmd)
	if result := resumeAndWait(t, newJobRuntime(t, store, jobFinisher{}, box), id); result.Text != "done" {
		t.Errorf("the Run is %+v", result)
	}
	if checks := server.expectOnce(t, jobRecords); checks != 1 {
		t.Errorf("the model checked %d records", checks)
	}
	if result := outcomesOf(t, store, id)["job"].Result; len(listedID.FindAllString(result, -1)) != jobStopsAt+1 {
		t.Errorf("the program's result lacks writes: %s", result)
	}
}

func TestProgram_ListsTheWritesOfAFailedBatch(t *testing.T) {
	t.Parallel()
	const prelude = `
async def one(n): return await crm__credit(id=int(n))
def batch(bad): return asyncio.gather(*[one(n) for n in [*range(19), bad]])
`
	const awaitOthers = "await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})"
	box := newSandbox(t, sandbox.Limits{})
	for _, code := range []string{
		"await batch(-1)",
		"try: await batch(-1)\nexcept ToolError: print('The batch failed')",
		"try: await batch('x')\nexcept ValueError: " + awaitOthers,
	} {
		server := newBank(t)
		store := harness.NewStore(t)
		runtime := newJobRuntime(t, store, harness.Play(harness.Ask(runCodeCall("p", prelude+code)), harness.Say("done")), box)
		read, _, _ := runProgram(t, store, runtime, harness.Agent(t, harness.WithPrograms(nil), harness.ServerSpec(server.Server)))
		var listed, made []string
		_ = json.Unmarshal([]byte(read.Get("took_effect").Raw), &listed) // it stays empty if there is no list
		server.mu.Lock()
		for id := range server.credits {
			made = append(made, fmt.Sprintf(`crm__credit {"id":%d}`, id))
		}
		server.mu.Unlock()
		slices.Sort(listed)
		slices.Sort(made)
		if !slices.Equal(listed, made) {
			t.Errorf("%s: the server made %q, and the model reads %s", code, made, read.Raw)
		}
	}
}

// goProgram is a sandbox that runs a function instead of the model's code, so that it works in virtual time.
type goProgram func(call func(name, arguments string) <-chan sandbox.Answer) sandbox.Result

func (goProgram) Usable(context.Context) error { return nil }

func (p goProgram) Run(_ context.Context, _ sandbox.Program, ask func(sandbox.Call)) (sandbox.Result, error) {
	calls := 0
	return p(func(name, arguments string) <-chan sandbox.Answer {
		calls++
		answered := make(chan sandbox.Answer, 1)
		ask(sandbox.Call{N: calls, Name: name, Arguments: []byte(arguments), Answer: func(answer sandbox.Answer) { answered <- answer }})
		return answered
	}), nil
}

func TestProgram_WaitsForItsWritesInFlight(t *testing.T) {
	t.Parallel()
	for delay, wantUnknown := range map[time.Duration]int{2 * time.Second: 0, 8 * time.Second: 0, 30 * time.Second: 0, 32 * time.Second: 30} {
		harness.Virtual(t, func(t testing.TB) {
			server := newBank(t)
			server.On(mcptest.CallOf("credit"), mcptest.Delay(delay))
			box := goProgram(func(call func(string, string) <-chan sandbox.Answer) sandbox.Result {
				for n := range 30 {
					call("crm__credit", fmt.Sprintf(`{"id":%d}`, n))
				}
				time.Sleep(time.Second)
				return sandbox.Result{}
			})
			version := harness.Agent(t, harness.WithPrograms(nil), harness.ServerSpec(server.Server))
			_, text := textOfRun(t, newJobRuntime(t, harness.NewStore(t), programmer{}, box), version, "await")
			if gjson.Get(text, "took_effect.#").Int() != 30 || strings.Count(text, "unknown") != wantUnknown {
				t.Errorf("with writes of %s, the model reads %s", delay, text)
			}
		})
	}
}

func TestProgram_RetriesAfterARateLimit(t *testing.T) {
	t.Parallel()
	box := newSandbox(t, sandbox.Limits{})
	server := newBank(t)
	var mu sync.Mutex
	bySecond := map[int64]int{}
	limited := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		second := time.Now().Unix()
		mu.Lock()
		bySecond[second]++
		isOver := bySecond[second] > 10
		mu.Unlock()
		if isOver && r.Header.Get("Mcp-Method") == "tools/call" {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		server.ServeHTTP(w, r)
	}))
	t.Cleanup(limited.Close)
	address := strings.Replace(server.URL(), server.Origin(), limited.URL, 1)
	version := harness.Agent(t, harness.WithPrograms(nil), spec.Server{Name: "crm", URL: address})
	_, text := textOfRun(t, newJobRuntime(t, harness.NewStore(t), programmer{}, box), version, `
errors = set()
async def one(n):
    while True:
        try:
            return await crm__credit(id=n)
        except ToolError as error:
            errors.add((error.kind, error.retry_after, "nothing was done" in error.message))
            if error.retry_after is None: return
            await asyncio.sleep(error.retry_after)
await asyncio.gather(*[one(n) for n in range(-1, 60)])
sorted(errors)`)
	if want := `[["McpServerUnreachable",1,true],["McpToolError",null,false]]`; text != want {
		t.Errorf("the program returned %s, want %s", text, want)
	}
	server.expectOnce(t, 60)
}

func TestProgram_ResultAtALimitSaysWhatIsLeft(t *testing.T) {
	t.Parallel()
	for _, writes := range []int{0, 2, 50} {
		harness.Virtual(t, func(t testing.TB) {
			box := goProgram(func(call func(string, string) <-chan sandbox.Answer) sandbox.Result {
				for n := range writes {
					<-call("crm__credit", fmt.Sprintf(`{"id":%d,"key":"%0700d"}`, n, n))
				}
				return sandbox.Result{Stdout: strings.Repeat("imported\n", 1000) + "one was rejected", Limit: sandbox.LimitWall}
			})
			version := harness.Agent(t, harness.WithPrograms(nil), harness.ServerSpec(newBank(t).Server))
			_, text := textOfRun(t, newJobRuntime(t, harness.NewStore(t), programmer{}, box), version, "await")
			for part, want := range map[string]bool{
				"one was rejected":                      true,
				"unfinished":                            true,
				"would repeat":                          writes > 0,
				`"took_effect":["[This list is partial`: writes == 50,
				"writes:p":                              writes == 50,
			} {
				if strings.Contains(text, part) != want {
					t.Errorf("after %d writes, the result has %q: %t", writes, part, !want)
				}
			}
		})
	}
}

// The list of the first program's writes is partial, so the second one follows its hint.
func TestProgram_FinishesAJobFromItsHandle(t *testing.T) {
	t.Parallel()
	box := newSandbox(t, sandbox.Limits{})
	server := newBank(t)
	job := strings.Replace(jobThat("raise ValueError(n)"), "amount=5", `note=f"{n:100}"`, 1)
	playing := harness.Play(harness.Ask(runCodeCall("p", job)), harness.Ask(runCodeCall("rest", fmt.Sprintf(`
done = {json.loads(line)["arguments"]["id"] for line in (await read_tool_output(handle="writes:p")).splitlines()}
for n in set(range(%d)) - done: await crm__credit(id=n)`, jobRecords))), harness.Say("done"))
	version := harness.Agent(t, harness.WithPrograms(nil), harness.ServerSpec(server.Server))
	textOfRun(t, newJobRuntime(t, harness.NewStore(t), playing, box), version, "go")
	server.expectOnce(t, jobRecords)
}
