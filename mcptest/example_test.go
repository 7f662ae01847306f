package mcptest_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
)

// This example tests how a client handles two 503 responses and a lost one.
func Example() {
	// In a test, t is the test's own *testing.T.
	test := func(t testing.TB) {
		server := mcptest.NewServer(t,
			mcptest.Legacy(mcptest.Version20251125), mcptest.Stateless(),
			mcptest.Tools(mcptest.Tool{Name: "greet"}))
		server.On("tools/call",
			mcptest.Status(503, "text/plain", "busy").Times(2),
			mcptest.Execute().Then(mcptest.Reset()).Once(),
		)
		call := `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"greet"}}`
		for range 4 {
			request, _ := http.NewRequest(http.MethodPost, server.URL(), strings.NewReader(call))
			request.Header.Set("Content-Type", "application/json")
			request.Header.Set("Accept", "application/json, text/event-stream")
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				fmt.Println("no answer")
				continue
			}
			body, _ := io.ReadAll(response.Body)
			_ = response.Body.Close()
			fmt.Println(response.StatusCode, string(body))
		}
		fmt.Println(len(server.Requests(mcptest.CallOf("greet"))), "calls reached the server")
	}
	run(test)
	// Output:
	// 503 busy
	// 503 busy
	// no answer
	// 200 {"jsonrpc":"2.0","id":1,"result":{"content":[{"type":"text","text":"ok"}]}}
	// 4 calls reached the server
}

// run provides a testing.TB, which an example lacks.
func run(test func(testing.TB)) {
	t := new(exampleTB)
	defer func() {
		for _, cleanup := range slices.Backward(t.cleanups) {
			cleanup()
		}
	}()
	test(t)
	http.DefaultClient.CloseIdleConnections()
}

type exampleTB struct {
	testing.TB
	cleanups []func()
}

func (*exampleTB) Helper()            {}
func (t *exampleTB) Cleanup(f func()) { t.cleanups = append(t.cleanups, f) }
