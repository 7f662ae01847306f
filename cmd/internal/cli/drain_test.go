//go:build unix

package cli

import (
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/mcptest"
)

func TestServe_FinishesChatOnSIGTERM(t *testing.T) {
	t.Parallel()
	asked, answer := make(chan struct{}, 2), make(chan struct{})
	model := mcptest.NewModel(t)
	model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
		asked <- struct{}{}
		return mcptest.Say("the whole answer").Held(answer)
	})
	dir := directoryOf(t, map[string]string{
		"tokens.yaml": opensesame, "one.yaml": "name: one\nmodel: {model: m}\n",
		"runtime.yaml": "specs: one.yaml\nmodel: {api: openai, base_url: '" + model.URL() + "'}\nhttp: {listen: '127.0.0.1:0', tokens: tokens.yaml}\n",
	})
	s := startServe(t, dir)
	go func() {
		<-asked
		_ = s.Process.Signal(syscall.SIGTERM)
		time.Sleep(time.Second)
		close(answer)
	}()
	got := s.request("POST", "/v1/chat/completions", `{"model": "one", "messages": [{"role": "user", "content": "hi"}]}`)
	if got.Get("choices.0.message.content").Str != "the whole answer" || len(asked) > 0 {
		t.Errorf("after %d more model requests: %s", len(asked), got.Raw)
	}
	for range s.stderr {
	}
	if err := s.Wait(); err != nil {
		t.Errorf("exit: %v", err)
	}
}
