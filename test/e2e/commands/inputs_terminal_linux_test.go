package commands_test

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

const (
	ctrlC, ctrlD  = "\x03", "\x04"
	approvePrompt = `\? \[y/N\] \(e to edit\)`
	// idlePrompt is the chat's prompt without a status line above it.
	idlePrompt = `\n>`
)

func call(name, arguments string) mcptest.ModelAnswer {
	return mcptest.Ask(mcptest.ModelCall{Name: name, Arguments: arguments})
}

// newDesk returns an initialized project whose agent can use the test binary as the stdio server desk.
func newDesk(t *testing.T) *project {
	self, err := os.Executable()
	check(t, err)
	p := newProject(t, map[string]string{"mcp.json": fmt.Sprintf(`{"mcpServers": {"desk": {"command": %q, "args": ["stdio", "x"]}}}`, self)})
	p.run(0, "init", "--from", "mcp.json")
	return p
}

// timeContext matches what the Spec of runtime init adds to a message.
var timeContext = regexp.MustCompile(`\n\n<context [^\n]*>\n{"date":[^\n]*"time_zone":"[^"]+"}\n</context>`)

// userMessages returns the user's messages in the model's last request, without their context.
func userMessages(model *mcptest.Model) string {
	requests := model.Requests()
	var texts []string
	for _, message := range requests[len(requests)-1].Messages {
		if message.Role == "user" {
			texts = append(texts, timeContext.ReplaceAllString(message.Content, ""))
		}
	}
	return strings.Join(texts, "|")
}

func TestRun_KeepsStdioServerAcrossInlineDecisions(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"store: \"sqlite:psych.db\"", ""} {
		reply, answer := "2", "large"
		if store == "" {
			reply, answer = "medium, please", "medium, please"
		}
		p := newDesk(t)
		p.write("runtime.yaml", strings.Replace(p.read("runtime.yaml"), "store: \"sqlite:psych.db\"", store, 1))
		p.write("agent.yaml", p.read("agent.yaml")+"ask_user: true\n")
		release := make(chan struct{})
		model := p.useModel(call("desk__visit", "{}").Held(release), call("ask_user", `{"question": "Which size?", "options": ["small", "large"]}`),
			call("desk__visit", "{}"), call("desk__visit", "{}"), mcptest.Say("all done"))
		s := p.onTerminal("run", "--input", "go")
		s.press("n typed ahead\r")
		s.expect("typed ahead")
		close(release)
		s.answer("Approve desk__visit"+approvePrompt, "y")
		s.answer(`Which size\?\s+1\. small\s+2\. large\nAnswer with a number or your own words \(empty to decline\):`, reply)
		s.answer("answered.*"+approvePrompt, "n not now")
		s.answer("denied.*"+approvePrompt, "yes")
		screen := s.exit(0)
		contains(t, screen, "by owner", "visit number 2", "all done")
		if strings.Count(screen, "turn 1 ") != 1 {
			t.Errorf("records were repeated:\n%s", screen)
		}
		requests := model.Requests()
		contains(t, fmt.Sprint(requests[len(requests)-1].Messages), "visit number 1", answer, "not now", "visit number 2")
	}
}

func TestRun_LeavesOrCancelsAtPrompt(t *testing.T) {
	t.Parallel()
	p := newDesk(t)
	p.useModel(call("desk__visit", "{}"), call("desk__visit", "{}"))
	s := p.onTerminal("run", "--input", "go")
	id := s.expect(`(run_\w+).*` + approvePrompt + "$")[1]
	s.press(ctrlD)
	contains(t, strings.ReplaceAll(s.exit(3), "\n", ""), "runtime runs approve")
	contains(t, p.run(0, "runs", "ls"), "suspended")

	s = p.onTerminal("runs", "resume", id)
	s.expect(approvePrompt + "$")
	s.press(ctrlC)
	s.exit(130)
	contains(t, p.run(0, "runs", "ls"), "aborted")

	omits(t, p.onTerminal("run", "--input", "go", "--json").exit(3), "Approve")
}

func TestRun_WaitsForOptionalServerThatDownloads(t *testing.T) {
	testenv.Gate(t, "waits five seconds for the first report of a slow start")
	t.Parallel()
	self, err := os.Executable()
	check(t, err)
	p := newProject(t, map[string]string{"mcp.json": fmt.Sprintf(
		`{"mcpServers": {"desk": {"command": "sh", "args": ["-c", "echo fetching >&2; [ -e cached ] || read x < gate; : > cached; exec $0 stdio ready", %q]}}}`, self)})
	check(t, syscall.Mkfifo(filepath.Join(p.dir, "gate"), 0o600))
	p.run(0, "init", "--from", "mcp.json")
	model := p.useModel(callFind, mcptest.Say("done"))
	s := p.onTerminal("run", "--input", "go")
	contains(t, strings.ReplaceAll(s.expect(`still starting.*\}`)[0], "\n", ""), "fetching")
	p.write("gate", "\n")
	s.exit(0)
	contains(t, lastMessage(model), "ready")
}

func TestChat_QueuesAndSteersWhileAgentWorks(t *testing.T) {
	t.Parallel()
	p := newProject(t, nil)
	p.run(0, "init")
	release := make(chan struct{})
	long := strings.Repeat("many words ", 30) + "end."
	model := p.useModel(mcptest.Say(long).Held(release), mcptest.Say("steered reply"), mcptest.Say("queued reply"))
	s := p.onTerminal("chat")
	s.answer(idlePrompt, "/exti")
	s.answer(`unknown command /exti.*\n>`, "first")
	model.WaitFor(1)
	s.answer(`thinking.*\n>`, "/queue second")
	s.answer(`\(queued.*\n>`, "briefly")
	s.expect(`next turn\).*\n>$`)
	s.press("a draft")
	s.expect("> a draft$")
	close(release)
	s.expect(`end\.\nsteered reply\n\(sending: second\)\nqueued reply\n> a draft$`)
	s.press("\x15" + ctrlD) // Ctrl-U clears the line
	screen := s.exit(0)
	contains(t, strings.ReplaceAll(screen, "\n", " "), long)
	omits(t, screen, "thinking")
	got, order, _ := strings.Cut(userMessages(model), "\n\n<order of messages")
	contains(t, order, `["briefly"]`)
	if got != "first|briefly|second" {
		t.Errorf("the model saw %q", got)
	}
}

func TestChat_InterruptsAndStops(t *testing.T) {
	t.Parallel()
	p := newDesk(t)
	never := make(chan struct{})
	model := p.useModel(mcptest.Say("lost").Held(never), call("desk__visit", "{}"), mcptest.Say("lost").Held(never), mcptest.Say("last reply"))
	s := p.onTerminal("chat")
	s.answer(idlePrompt, "first")
	model.WaitFor(1)
	s.answer(idlePrompt, "/interrupt second")
	s.answer(approvePrompt, "/interrupt third")
	model.WaitFor(3)
	s.answer(`sending: third.*`+idlePrompt, "/queue dropped")
	s.expect(`\(queued.*\n>$`)
	s.press(ctrlC)
	s.answer(`\(not sent: dropped\)`+idlePrompt, "fourth")
	s.answer("last reply"+idlePrompt, "/exit")
	omits(t, s.exit(0), "error")
	if got := userMessages(model); got != "first|second|third|fourth" {
		t.Errorf("the model saw %q", got)
	}
}

// delegate replaces the project's agent with one that only delegates to it.
func (p *project) delegate() {
	p.write("helper.yaml", p.read("agent.yaml")+"ask_user: true\n")
	p.write("agent.yaml", "name: lead\nmodel: m\nagents: [{name: helper, description: Helps., file: helper.yaml}]")
}

func TestChat_DecidesForSubAgent(t *testing.T) {
	t.Parallel()
	p := newDesk(t)
	p.delegate()
	release := make(chan struct{})
	model := p.useModel(call("helper", `{"task": "Visit once."}`), call("desk__visit", "{}"), call("ask_user", `{"question": "Again?"}`),
		call("desk__visit", "{}").Held(release), mcptest.Say("child's report"), mcptest.Say("root's reply"), mcptest.Say("second reply"))
	s := p.onTerminal("chat")
	s.answer(idlePrompt, "go")
	s.answer(`helper starts: Visit once\..*Approve desk__visit for helper`+approvePrompt, "y")
	s.answer(`Again\?\nAnswer \(empty to decline\):`, "/queue later")
	s.answer(`\(queued.*Answer \(empty to decline\):`, "no")
	s.expect(`\n>$`)
	s.press("y")
	s.expect("> y$")
	close(release)
	s.answer(`finish your message.*> y`, "") // the draft must not approve the call
	s.answer(`next turn\).*Approve desk__visit for helper`+approvePrompt, "y")
	s.answer(`the call was put off.*helper completed as run_\S+\s+called desk__visit.*root's reply.*second reply`+idlePrompt, "/exit")
	s.exit(0)
	if got := model.Requests()[3].Messages; got[len(got)-1].Content != "no" || !strings.HasPrefix(userMessages(model), "go|y|later\n") {
		t.Errorf("the sub-agent saw %v, and the root %q", got, userMessages(model))
	}
	queued := s.expect(`--continue (run_\w+)`)[1]
	contains(t, p.run(0, "runs", "show", queued), "queued   until run_", "history  continues run_")
	contains(t, p.run(0, "runs", "show", s.expect(`completed as (run_[\w-]+)`)[1]), "which called this agent as helper")
}

// authorize visits the authorization URL that the command prints, as a user's browser would.
func (s *tty) authorize() {
	shown := regexp.MustCompile(`(http\S+/authorize\?\S+)\r\n`)
	for !shown.Match(s.output) { // the screen would wrap the URL
		check(s.t, s.readMore())
	}
	page := string(shown.FindSubmatch(s.output)[1])
	callback, err := mcptest.Person{Name: "ann"}.Visit(s.t.Context(), page)
	check(s.t, err)
	parsed, err := url.Parse(page)
	check(s.t, err)
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, parsed.Query().Get("redirect_uri")+"?"+callback.Encode(), nil)
	check(s.t, err)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	check(s.t, err)
	check(s.t, response.Body.Close())
}

func TestChat_AuthorizesServerOfSubAgent(t *testing.T) {
	t.Parallel()
	for _, optional := range []string{"optional: true", "optional: false"} {
		server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find", Annotations: `{"readOnlyHint":true}`}),
			mcptest.Protected(mcptest.NewAuthorizationServer(t, mcptest.Authority{}), mcptest.Protection{}))
		p := newProject(t, map[string]string{"mcp.json": fmt.Sprintf(`{"mcpServers": {"desk": {"url": %q}}}`, server.URL())})
		p.run(0, "init", "--from", "mcp.json")
		p.write("agent.yaml", strings.Replace(p.read("agent.yaml"), "optional: true", optional, 1))
		p.delegate()
		p.useModel(call("helper", `{"task": "Find it."}`), callFind, mcptest.Say("found"), mcptest.Say("root's reply"))
		s := p.onTerminal("chat")
		if optional == "optional: true" {
			s.authorize()
			s.answer(idlePrompt, "go")
		} else {
			s.answer(idlePrompt, "go")
			s.authorize()
		}
		s.answer("root's reply"+idlePrompt, "/exit")
		s.exit(0)
		server.WaitFor(mcptest.CallOf("find"), 1)
	}
}

func TestChat_OffersToRepeatAuthorization(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Protected(mcptest.NewAuthorizationServer(t, mcptest.Authority{}), mcptest.Protection{}))
	p := newProject(t, map[string]string{"mcp.json": fmt.Sprintf(`{"mcpServers": {"desk": {"url": %q}}}`, server.URL())})
	p.run(0, "init", "--from", "mcp.json")
	p.write("agent.yaml", strings.Replace(p.read("agent.yaml"), "optional: true", "optional: false", 1))
	p.delegate()
	p.useModel(call("helper", `{"task": "Find it."}`))
	s := p.onTerminal("chat", "--consent-timeout", "1ms")
	s.answer(idlePrompt, "go")
	const again = `Try again to authorize desk for helper\? \[y/N\]`
	s.expect("for the user to log in to the server helper/desk.*" + again + "$")
	// An attempt during the connection's backoff fails without a new request for authorization.
	for deadline := time.Now().Add(screenTimeout); strings.Count(s.screen(), "requests your authorization") < 2; {
		if time.Now().After(deadline) {
			t.Fatalf("the authorization is not repeated:\n%s", s.screen())
		}
		prompts := strings.Count(s.screen(), "Try again")
		s.press("y\r")
		for strings.Count(s.screen(), "Try again") == prompts {
			check(t, s.readMore())
		}
		s.expect(again + "$")
	}
	s.press("n\r")
	s.answer("requires authorization for helper.*"+idlePrompt, "/exit")
	s.exit(0)
}
