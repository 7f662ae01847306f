package harness

import (
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

// StartCommand starts the built command, and waits until isReady accepts its output. The process runs until stop is called
// or the test ends, and must then exit without an error.
func StartCommand(t testing.TB, isReady func(output string) bool, arguments ...string) (stop func()) {
	t.Helper()
	return startBinary(t, testenv.RuntimeBinary(t), isReady, arguments...)
}

func startBinary(t testing.TB, binary string, isReady func(output string) bool, arguments ...string) (stop func()) {
	t.Helper()
	var output testenv.Output
	command := exec.Command(binary, arguments...)
	command.Stdout = &output
	command.Stderr = &output
	testfail.On(t, command.Start())
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		if err := command.Wait(); err != nil {
			t.Errorf("runtime %v: %v\n%s", arguments, err, output.String())
		}
	}()
	stop = sync.OnceFunc(func() {
		_ = command.Process.Signal(os.Interrupt)
		<-exited
	})
	t.Cleanup(stop)
	Eventually(t, "the command is ready", func() bool {
		select {
		case <-exited:
			t.Fatalf("runtime %v has exited:\n%s", arguments, output.String())
		default:
		}
		return isReady(output.String())
	})
	return stop
}

// Serve starts "runtime serve" with a configuration file whose HTTP server listens on address. See [StartCommand].
func Serve(t testing.TB, configuration, address string) (stop func()) {
	t.Helper()
	return ServeBinary(t, testenv.RuntimeBinary(t), configuration, address)
}

// ServeBinary is like [Serve] for any build of the command, such as a release's.
func ServeBinary(t testing.TB, binary, configuration, address string) (stop func()) {
	t.Helper()
	isListening := func(string) bool {
		connection, err := net.Dial("tcp", address)
		return err == nil && connection.Close() == nil
	}
	return startBinary(t, binary, isListening, "serve", "--config", configuration)
}

// ServeModel lets another process call a model, and returns the base URL. The model gets only the messages of a request.
func ServeModel(t testing.TB, port model.Port) string {
	endpoint := mcptest.NewModel(t)
	endpoint.AnswerWith(func(received mcptest.ModelRequest) mcptest.ModelAnswer {
		var request model.Request
		for _, message := range received.Messages {
			converted := model.Message{Role: model.Role(message.Role), Text: message.Content, CallID: message.ToolCallID}
			for _, call := range message.ToolCalls {
				converted.ToolCalls = append(converted.ToolCalls, Call(call.ID, call.Name, call.Arguments))
			}
			if message.Role != "system" {
				request.Messages = append(request.Messages, converted)
			}
		}
		response, err := port.Generate(t.Context(), request, func(string) {})
		testfail.Note(t, err)
		answer := mcptest.Say(response.Text)
		for _, call := range response.ToolCalls {
			answer = answer.And(mcptest.ModelCall{ID: call.ID, Name: call.Name, Arguments: call.Arguments})
		}
		return answer
	})
	return endpoint.URL()
}
