package bench_test

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
)

var withFrameworks = flag.Bool("frameworks", false, "include eino and the Python servers in the group servers, even without -table")

// benchPython is the conda-forge package of the interpreter. psych-runtime needs a newer one than Debian's, and a build from a
// version manager often lacks profile-guided optimization.
const benchPython = "python=3.13.16"

// contestant is a server that can do the job.
type contestant struct {
	name string
	// start returns the server and any further processes of it.
	start func(t testing.TB, database string, peers *jobPeers) (*hop, []*process)
}

// The positions of the first contestants.
const (
	psychSide = iota
	floorSide
	einoSide
)

// contestants returns the runtime and the floor, followed by eino and the Python servers unless this is a check on small
// inputs. The variants are configurations that only save storage.
func contestants(t testing.TB) (all, variants []contestant) {
	floor := goContestant(t, "Floor", "floor")
	all = []contestant{psychContestant(t), floor}
	if !*measuring && !*withFrameworks {
		return all, nil
	}
	langgraph := installPython(t, "langgraph")
	all = append(all,
		goContestant(t, "eino", "frameworks/eino"),
		pythonContestant("LangGraph", langgraph, "langgraph_server.py", "default"),
		pythonContestant("`psych-runtime`", installPython(t, "psych-runtime"), "psych_runtime_server.py", "web", "worker"))
	return all, []contestant{pythonContestant("LangGraph with `DeltaChannel`", langgraph, "langgraph_server.py", "delta")}
}

// jobTokens holds the API tokens of several tenants. Unless a side selects them all, every chat uses the first.
var jobTokens = []string{"psych_0", "psych_1", "psych_2", "psych_3", "psych_4", "psych_5", "psych_6", "psych_7"}

func psychContestant(t testing.TB) contestant {
	binary := runtimeBinary(t)
	t.Setenv("GOGC", "") // the server would inherit a setting that is meant for the compiler
	return contestant{"Psych", func(t testing.TB, database string, peers *jobPeers) (*hop, []*process) {
		return startJobServer(t, binary, database, peers, ""), nil
	}}
}

// startJobServer starts runtime serve for the job. settings holds further lines of its configuration.
func startJobServer(t testing.TB, binary, database string, peers *jobPeers, settings string) *hop {
	var tokens strings.Builder
	for i, token := range jobTokens {
		fmt.Fprintf(&tokens, "- {sha256: \"%x\", tenant: tenant%d, principal: ann, roles: [operator, approver]}\n", sha256.Sum256([]byte(token)), i)
	}
	config := fmt.Sprintf("store: %q\nmodel: {api: openai, base_url: %q}\napprovals: {selectors: []}\n", database, peers.model)
	if !strings.Contains(settings, "token_store:") {
		config += "token_store: memory\n"
	}
	spec := fmt.Sprintf("instructions: %s\nmcp_servers: [{name: s, url: %q, preload: true}]", jobInstructions, peers.tools)
	server := startServerFor(t, binary, tokens.String(), config+settings, spec)
	server.token = jobTokens[0]
	return server
}

// goContestant builds the server in a directory. It is not a role of the test binary, whose size would count as its memory.
func goContestant(t testing.TB, name, dir string) contestant {
	binary := filepath.Join(t.TempDir(), filepath.Base(dir))
	build := exec.Command("go", "build", "-C", dir, "-o", binary, ".")
	build.Env = append(build.Environ(), "GOWORK=off") // a framework's server is a module outside the workspace
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building %s: %v\n%s", dir, err, output)
	}
	return contestant{name, func(t testing.TB, database string, peers *jobPeers) (*hop, []*process) {
		p := startProcess(t, exec.Command(binary, database, peers.model, peers.tools))
		return newHop(t, p, p.readLine(t), "", "unused"), nil
	}}
}

// pythonContestant runs a script once for each role. The first one serves HTTP.
func pythonContestant(name string, env venv.Env, script string, roles ...string) contestant {
	return contestant{name, func(t testing.TB, database string, peers *jobPeers) (server *hop, others []*process) {
		for _, role := range roles {
			command := env.Command(t, "python", "-B", filepath.Join("frameworks", "python", script), database, peers.model, peers.tools, role)
			command.Env = append(command.Env, "LANGSMITH_TRACING=false", "LANGGRAPH_STRICT_MSGPACK=true")
			p := startProcess(t, command)
			if line := p.readLine(t); server == nil {
				server = newHop(t, p, line, "", "unused")
			} else {
				others = append(others, p)
			}
		}
		return server, others
	}}
}

// installPython returns an environment in the user's cache directory, with exactly the packages in frameworks/python/NAME.txt.
func installPython(t testing.TB, name string) venv.Env {
	cache, err := os.UserCacheDir()
	must(t, err)
	run := func(program string, arguments ...string) {
		if err := testenv.RunInstaller(10*time.Minute, "", program, arguments...); err != nil {
			t.Fatalf("installing %s needs micromamba, conda-forge and PyPI: %v", name, err)
		}
	}
	env := venv.Env(filepath.Join(cache, "psych-go", "python", name+"-"+strings.ReplaceAll(benchPython, "=", "")))
	if _, err := os.Stat(env.Program("python")); err != nil {
		run("micromamba", "create", "-qy", "-p", string(env), "-c", "conda-forge", benchPython)
	}
	run(venv.UV(t), "pip", "sync", "--no-config", "--compile-bytecode", "--python", env.Program("python"), "frameworks/python/"+name+".txt")
	return env
}

// jobSide is a running contestant, with its own database, model and MCP server.
type jobSide struct {
	contestant
	t        testing.TB
	database string
	peers    *jobPeers
	server   atomic.Pointer[hop]
	// processes includes the server's.
	processes []*process
	// chats is the number of the latest chat.
	chats atomic.Int64
	// tokens, if not empty, holds the API tokens that the chats use in turn.
	tokens []string
}

func (c contestant) on(t testing.TB, database string, peers *jobPeers) *jobSide {
	s := &jobSide{contestant: c, t: t, database: database, peers: peers}
	s.launch()
	return s
}

func (s *jobSide) launch() {
	server, others := s.start(s.t, s.database, s.peers)
	s.processes = append(others, server.process)
	s.server.Store(server)
}

func (s *jobSide) kill() {
	s.server.Store(nil) // another process may get its port
	for _, p := range s.processes {
		must(s.t, syscall.Kill(p.pid, syscall.SIGKILL))
	}
}

// chat sends the messages of a new chat, one after another.
func (s *jobSide) chat(ctx context.Context, messages int) (replies []jobReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	number, reply := int(s.chats.Add(1)), jobReply{}
	for message := range messages {
		step := jobStep{chat: number, message: message}
		if reply, err = sendJobMessage(ctx, s.serverFor(number), step, reply.run, false); err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		s.peers.delays.addReply(step, reply.deltas)
		replies = append(replies, reply)
	}
	return replies, nil
}

// serverFor returns the server, with the token of a chat.
func (s *jobSide) serverFor(chat int) *hop {
	if len(s.tokens) == 0 {
		return s.server.Load()
	}
	server := *s.server.Load()
	server.token = s.tokens[chat%len(s.tokens)]
	return &server
}

// load runs concurrent chats, which start at random within a period. It returns the KB of model requests and the streamed deltas
// per pair of messages.
func (s *jobSide) load(chats, messages int, period time.Duration) (kilobytes, deltas float64) {
	var streamed atomic.Int64
	concurrently(s.t, chats, 1, func(ctx context.Context) error {
		time.Sleep(rand.N(period + 1))
		replies, err := s.chat(ctx, messages)
		for _, reply := range replies {
			streamed.Add(int64(len(reply.deltas)))
		}
		return err
	})
	pairs := chats * messages / 2
	return s.peers.expectWork(pairs), float64(streamed.Load()) / float64(pairs)
}

func (s *jobSide) cpu() (total time.Duration) {
	for _, p := range s.processes {
		total += p.cpu(s.t)
	}
	return total
}

// resident is the memory of processes, in MB. It counts a shared page once, if no other process maps it.
type resident struct {
	total float64
	// anonymous is the part that each further process would need again, such as the heap and the stacks. files is the part that
	// holds clean pages of the binary and of libraries, which processes share and the kernel can drop.
	anonymous, files float64
}

func (s *jobSide) memory() (used resident, err error) {
	for _, p := range s.processes {
		rollup, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", p.pid))
		if err != nil {
			return used, err
		}
		for field, sum := range map[string]*float64{"Pss": &used.total, "Pss_Anon": &used.anonymous, "Pss_File": &used.files} {
			_, after, _ := strings.Cut(string(rollup), "\n"+field+":")
			var kilobytes float64
			if _, err := fmt.Sscan(after, &kilobytes); err != nil {
				return used, fmt.Errorf("%s in smaps_rollup: %w", field, err)
			}
			*sum += kilobytes / 1024
		}
	}
	return used, nil
}
