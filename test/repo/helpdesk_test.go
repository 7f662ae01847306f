package repo_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// guideStep matches a block of commands, and the output that the guide shows for it.
var guideStep = regexp.MustCompile("(?ms)^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```\n)?")

// afterGuide does what the guide only describes. Ann cannot download Bob's report, and a schedule fires by itself. Cho
// then lowers a refund. Last, it evaluates the example's own files, because the guide records its refund case again.
const afterGuide = `
test "$(api "$ANN" "runs/$RUN$FILE" -o /dev/null -w '%{http_code}')" = 404
for delay in 1 2 4 8 16 32; do # the time must still be in the future when the request arrives
  ONCE=$(jq "del(.cron) | .at = (now + $delay | todate)" schedule.json | api "$ANN" schedules -d @- | jq -r .id)
  [ "$ONCE" = null ] || break
done
for _ in $(seq 1200); do
  RUN=$(api "$ANN" "schedules/$ONCE" | jq -r '.recent[] | select(.status == "completed") | .run_id')
  [ -z "$RUN" ] || break
  sleep 0.25
done
api "$ANN" "runs/$RUN$(api "$ANN" "runs/$RUN" | jq -r '.files[0].path')" > scheduled.csv
RUN=$(api "$ANN" runs -d '{"spec": "helpdesk", "input": "Refund ticket 104.", "wait": true}' | jq -r .run_id)
api "$CHO" "runs/$RUN/approve" -d '{"arguments": {"ticket": 104, "amount": 100}, "wait": true}' | jq -r .text > lowered.txt
runtime eval "$EXAMPLE/agent.yaml" "$EXAMPLE/cases"
`

// The test runs the commands of examples/helpdesk/README.md on free ports, and compares their output with the guide's.
func TestHelpdeskGuide(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "curl")
	testenv.Program(t, "jq")
	dir, now, desk, api := t.TempDir(), aroundNoon(t), testenv.LoopbackAddress(t), testenv.LoopbackAddress(t)
	provider := mockOpenAI(t, "http://"+desk+"/v1/chat/completions")
	local := strings.NewReplacer("127.0.0.1:7071", desk, "127.0.0.1:8080", api, "Europe/Berlin", now.Location().String(),
		"https://api.openai.com/v1", provider.URL(), "$(mktemp -d)", fmt.Sprintf("%q", dir))

	steps := guideStep.FindAllStringSubmatch(harness.ReadFile(t, "examples/helpdesk/README.md"), -1)
	script := withRuntime(t) + fmt.Sprintf("set -uo pipefail\ntrap 'kill $(jobs -p); wait' EXIT\nexport OPENAI_API_KEY=sk-test EXAMPLE=%q\n", testenv.Path("examples/helpdesk"))
	for i, step := range steps {
		script += fmt.Sprintf("{\n%s} > %q\n", step[1], filepath.Join(dir, fmt.Sprint("output", i)))
		switch {
		case strings.HasSuffix(step[1], "runtime serve &\n"):
			script += "until curl -sf -o /dev/null http://127.0.0.1:8080/readyz; do kill -0 $!; sleep 0.1; done\n"
		case strings.HasSuffix(step[1], "&\n"):
			script += "until curl -s -o /dev/null http://127.0.0.1:7071/; do kill -0 $!; sleep 0.1; done\n"
		}
	}
	if log := run(t, ".", local.Replace(script+afterGuide)); strings.Contains(log, "restricts nothing") {
		t.Errorf("the guide's rules cause a warning:\n%s", log)
	}

	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Error(err)
		}
		return string(text)
	}
	for i, step := range steps[:len(steps)-1] { // the guide cannot show the output of a real model
		if got, want := withoutClock(read(fmt.Sprint("output", i))), withoutClock(redate(step[2], now)); got != want {
			t.Errorf("%s\nprinted:\n%s\nbut the guide shows:\n%s", step[1], got, want)
		}
	}
	report := redate("id,opened,customer,subject,status,amount\n104,2026-12-25,Novak,\"Espresso machine is dented, leaks\",open,480.00\n", now)
	for _, name := range []string{"scheduled.csv", redate("third/ann-2026-12-26.csv", now)} {
		if got := read(name); got != report {
			t.Errorf("%s is:\n%s\nwant:\n%s", name, got, report)
		}
	}
	if got, want := read("lowered.txt"), "I refunded 100.00 EUR to Novak.\n"; got != want {
		t.Errorf("after an edited approval, the response is %q, want %q", got, want)
	}
	// The report and the six trials take four turns each.
	if got := len(provider.Requests()); got != 28 {
		t.Errorf("the provider received %d requests, want 28", got)
	}
	for _, name := range exampleFiles(t) {
		if got, want := read(name), local.Replace(harness.ReadFile(t, "examples/helpdesk/"+name)); got != want {
			t.Errorf("the guide builds %s as:\n%s\nbut the example has:\n%s", name, got, want)
		}
	}
}

// exampleFiles lists the files of examples/helpdesk that the guide writes.
func exampleFiles(t *testing.T) []string {
	names, err := fs.Glob(os.DirFS("examples/helpdesk"), "skills/*/*")
	if err != nil || len(names) == 0 {
		t.Fatalf("the example has no skills: %v", err)
	}
	return append(names, "agent.yaml", "instructions.md", "runtime.yaml", "secrets.yaml", "schedule.json", "cases/monday.yaml")
}

// aroundNoon returns the current time in a zone where it is between 12:00 and 13:00. The date then stays the same during
// the test, and no schedule for 8:00 fires.
func aroundNoon(t *testing.T) time.Time {
	now := time.Now().UTC()
	zone, err := time.LoadLocation(fmt.Sprintf("Etc/GMT%+d", now.Hour()-12)) // Etc/GMT+3 is three hours behind UTC
	if err != nil {
		t.Fatal(err)
	}
	return now.In(zone)
}

// redate converts output from the day on which the guide's was recorded to the day and zone of now.
func redate(output string, now time.Time) string {
	next := time.Date(now.Year(), now.Month(), now.Day()+1, 8, 0, 0, 0, now.Location())
	for next.Weekday() == time.Saturday || next.Weekday() == time.Sunday {
		next = next.AddDate(0, 0, 1)
	}
	return strings.NewReplacer(
		"2026-12-25", now.AddDate(0, 0, -1).Format(time.DateOnly), "2026-12-26", now.Format(time.DateOnly), "Saturday", now.Weekday().String(),
		"2026-12-28T08:00:00+01:00", next.Format(time.RFC3339), "+01:00", now.Format("-07:00"), "Europe/Berlin", now.Location().String(),
	).Replace(output)
}

func withoutClock(output string) string {
	return regexp.MustCompile(`"time":"\d\d:\d\d"`).ReplaceAllString(output, `"time":"HH:MM"`)
}

// mockOpenAI returns an endpoint that requires a key and enforces the rules of OpenAI's Responses API. It takes its
// responses from the Chat Completions endpoint at url.
func mockOpenAI(t *testing.T, url string) *mcptest.Model {
	type object = map[string]any
	provider := mcptest.NewModel(t)
	provider.Enforce(mcptest.OpenAIResponses)
	provider.RequireKey("sk-test")
	provider.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		var messages, tools []object
		for _, message := range request.Messages {
			var calls []object
			for _, call := range message.ToolCalls {
				calls = append(calls, object{"id": call.ID, "function": object{"name": call.Name, "arguments": call.Arguments}})
			}
			messages = append(messages, object{"role": message.Role, "content": message.Content, "tool_calls": calls, "tool_call_id": message.ToolCallID})
		}
		for _, tool := range request.Tools {
			tools = append(tools, object{"function": object{"name": tool.Name}})
		}
		body, _ := json.Marshal(object{"messages": messages, "tools": tools})
		response, err := http.Post(url, "application/json", bytes.NewReader(body))
		if err != nil {
			return mcptest.ModelFailure(http.StatusBadRequest, err.Error())
		}
		defer response.Body.Close()
		var received bytes.Buffer
		received.ReadFrom(response.Body)
		message := gjson.Get(received.String(), "choices.0.message")
		if call := message.Get("tool_calls.0"); call.Exists() {
			return mcptest.Ask(mcptest.ModelCall{ID: call.Get("id").Str, Name: call.Get("function.name").Str, Arguments: call.Get("function.arguments").Str})
		}
		return mcptest.Say(message.Get("content").Str)
	})
	return provider
}
