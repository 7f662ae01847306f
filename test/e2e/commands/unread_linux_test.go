package commands_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestChat_OffersToSendUnreadMessagesAgain(t *testing.T) {
	t.Parallel()
	p := newDesk(t)
	model := p.useModel(call("desk__visit", "{}"), mcptest.Say("last reply"))
	s := p.onTerminal("chat")
	s.answer(idlePrompt, "first")
	s.answer(approvePrompt, "/steer second")
	s.answer(`next turn\).*`+approvePrompt, "/queue third")
	s.expect(`\(queued.*` + approvePrompt + "$")
	s.press(ctrlC)
	s.answer(`\(/resend sends the following again\)\n\(not read: second\)\n\(not sent: third\)`+idlePrompt, "/resend")
	s.answer("last reply"+idlePrompt, "/resend")
	s.answer("no unread message.*"+idlePrompt, "/exit")
	s.exit(0)
	if got := userMessages(model); got != "first|second|second\n\nthird" {
		t.Errorf("the model saw %q", got)
	}
}

func TestChat_SteeringEndsThePromptOfAQuestion(t *testing.T) {
	t.Parallel()
	p := newDesk(t)
	p.write("agent.yaml", p.read("agent.yaml")+"ask_user: true\n")
	model := p.useModel(call("ask_user", `{"question": "Which size?"}`), mcptest.Say("last reply"))
	s := p.onTerminal("chat")
	s.answer(idlePrompt, "first")
	s.answer(`Answer \(empty to decline\):`, "/steer never mind")
	s.answer("last reply"+idlePrompt, "/exit")
	screen := s.exit(0)
	omits(t, screen, "error")
	omits(t, screen, "/resend")
	if got := userMessages(model); got != "first|never mind" {
		t.Errorf("the model saw %q", got)
	}
}

func TestChat_ReportsAWriteThatFinishesAfterCtrlC(t *testing.T) {
	t.Parallel()
	shop := harness.NewLedger(t)
	// The Run cancels a read immediately, which shows the server that Ctrl-C has taken effect. The write finishes only then,
	// after a delay in which a chat that does not wait for it would already report the stop.
	reached, stopped := make(chan struct{}), make(chan struct{})
	noteStop := mcptest.Do("until it is cancelled", func(x *mcptest.Exchange) {
		<-x.Context().Done()
		close(stopped)
	})
	shop.On(mcptest.CallOf("read"), mcptest.Tell(reached).Then(noteStop))
	shop.On(mcptest.CallOf("write"), mcptest.Tell(reached).Then(mcptest.Until(stopped), mcptest.Delay(500*time.Millisecond)))
	model := mcptest.NewModel(t, call("shop__write", "{}").And(mcptest.ModelCall{Name: "shop__read", Arguments: "{}"}))
	const settings = "egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\napprovals: {selectors: []}\n"
	p := newProject(t, map[string]string{
		"agent.yaml":   fmt.Sprintf("{name: a, model: m, call_order: none, mcp_servers: [{name: shop, url: %q}]}", shop.URL()),
		"runtime.yaml": settings + fmt.Sprintf("model: {api: openai, base_url: %q}", model.URL()),
	})
	s := p.onTerminal("chat")
	s.answer(idlePrompt, "first")
	<-reached
	<-reached
	s.press(ctrlC)
	s.answer(`\(shop__write had been sent, and has finished\)\n\(stopped\)`+idlePrompt, "/exit")
	s.exit(0)
}
