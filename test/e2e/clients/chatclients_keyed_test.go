package clients_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// keyedScript runs an example of the manual twice, as for two messages with the same text, and prints each answer.
const keyedScript = `
import { createOpenAI } from "@ai-sdk/openai";
import { ChatOpenAI } from "@langchain/openai";
import { generateText } from "ai";

const token = "ann";
for (let message = 0; message < 2; message++) {
  %s
  console.log(text);
}`

// A load balancer loses the first response to each message. The client's retry must get that Run's answer, and the next
// message must start its own Run.
func TestKeyedRetry_DocumentedClientsWriteOncePerMessage(t *testing.T) {
	t.Parallel()
	directory := npm.Install(t, "retryingclients", os.DirFS("testdata/retries"))
	guide := harness.ReadSection(t, "docs/guides/clients.md", "The AI SDK and LangChain.js")
	for _, client := range []string{"ai-sdk", "langchain"} {
		t.Run(client, func(t *testing.T) {
			var writes, requests atomic.Int64
			pay := psych.NewTool("pay", "Pays.", func(context.Context, psych.Scope, struct{}) (string, error) {
				return fmt.Sprint("payment ", writes.Add(1)), nil
			})
			f := newRetryFixture(t, "host", func(o *psych.Options) { o.Tools[0] = pay })
			balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if requests.Add(1)%2 == 0 {
					f.api.ServeHTTP(w, r)
					return
				}
				f.api.ServeHTTP(httptest.NewRecorder(), r)
				w.WriteHeader(http.StatusGatewayTimeout)
			}))
			t.Cleanup(balancer.Close)

			example := strings.NewReplacer(
				"http://127.0.0.1:8080", balancer.URL,
				`"support"`, `"agent"`,
				`"Refund order 7"`, strconv.Quote(harness.Steps("pay {}")),
			).Replace(harness.Fenced(guide, "js "+client)[0])
			ctx := harness.Timeout(t, 3*testenv.HangTimeout)
			command := exec.CommandContext(ctx, "node", "--input-type=module", "--eval", fmt.Sprintf(keyedScript, example))
			command.Dir = directory
			printed, err := command.CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %s", err, printed)
			}
			equal(t, "requests", requests.Load(), 4)
			equal(t, "writes", writes.Load(), 2)
			for _, answer := range []string{"payment 1", "payment 2"} {
				equal(t, string(printed), strings.Count(string(printed), answer), 1)
			}
		})
	}
}
