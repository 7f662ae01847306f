package cli

import (
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
)

func TestEval_RecordsAndTestsARun(t *testing.T) {
	t.Parallel()
	shop := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "refund", Description: "Refunds an order."}))
	endpoint := mcptest.NewModel(t)
	endpoint.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		answer, last := mcptest.Say("Refunded."), request.Messages[len(request.Messages)-1].Content
		if len(request.Messages) == 2 || strings.Contains(last, "not known") && strings.Contains(request.Messages[0].Content, "Retry") {
			answer = mcptest.Ask(mcptest.ModelCall{Name: "shop__refund", Arguments: `{"order":7}`})
		}
		return answer.Costs(mcptest.ModelUsage{Prompt: 900, Completion: 100})
	})
	agent := func(instructions string) string {
		return fmt.Sprintf("{name: support, instructions: %s, model: {model: m}, mcp_servers: [{name: shop, url: %q}]}", instructions, shop.URL())
	}
	dir := directoryOf(t, map[string]string{
		"agent.yaml": agent("Refund."), "careless.yaml": agent("Retry."), "invalid.yaml": "input: hi\nexpect: [cots < 1]",
		"runtime.yaml": fmt.Sprintf(`model: {api: openai, base_url: %q, prices: {m: {input: 5, output: 5}, small: {input: 1, output: 1}}}
store: sqlite:runs.db
approvals: {selectors: []}
egress: {allow_http: true, allow_cidrs: [127.0.0.0/8]}`, endpoint.URL()),
	})
	in := func(name string) string { return filepath.Join(dir, name) }
	run := func(wantCode int, want string, args ...string) string {
		t.Helper()
		var out strings.Builder
		code := execute(append(args, "--config", in("runtime.yaml")), strings.NewReader(""), &out, &out)
		if code != wantCode || !regexp.MustCompile("(?s)"+want).MatchString(out.String()) {
			t.Fatalf("%q exited with %d; want %d and %s in:\n%s", args, code, wantCode, want, &out)
		}
		return out.String()
	}
	id := regexp.MustCompile(`run_[a-z0-9]{20,}`).FindString(run(0, "completed", "run", in("agent.yaml"), "--input", "Refund 7", "--json"))
	shop.Stop()

	run(0, `Turn 1 of 2.*Instructions\n  Refund\..*Tool shop__refund\n  Refunds an order\..*Message 1: user\n  Refund 7\n$`, "runs", "request", id, "--turn", "1")
	run(0, `1 kept, 0 removed, 2 added\n\nMessage 2: assistant.*Message 3: result of`, "runs", "request", id, "--changes")
	run(1, "has no turn 3", "runs", "request", id, "--turn", "3")

	run(0, "wrote", "eval", "add", id, "--out", in("cases/refund.yaml"))
	run(2, "--force", "eval", "add", id, "--out", in("cases/refund.yaml"))
	run(2, `invalid.yaml:2: .*'cots'`, "eval", in("agent.yaml"), in("invalid.yaml"))
	run(0, `\[6/6\].*as recorded #2 +pass +2 +2000 +0\.0100.*6 passed, 0 failed; 12000 tokens, cost 0\.0600`, "eval", in("agent.yaml"), in("cases"), "--faults", "--repeat", "2")
	run(1, `unknown +FAIL.*may have taken effect 2 times.*1 of 3 trials failed`, "eval", in("careless.yaml"), in("cases"), "--faults", "--junit", in("junit.xml"))

	run(0, `Baseline support \(\w+, m\) -> support \(\w+, small\).*refund +66.7% \(2/3\) -> 100% \(3/3\) +2.3 -> 2.0 +2333 -> 2000 +0.0117 -> 0.0020`,
		"eval", in("agent.yaml"), in("cases"), "--faults", "--model", "small", "--baseline", in("careless.yaml"))
	run(1, `\{"spec":"support".*"ok":false,"required_pass_rate":0.5.*"fault":\{"call":1,"tool":"shop__refund","outcome":"unknown"\},"status":"fail"`,
		"eval", in("careless.yaml"), in("cases"), "--faults", "--json", "--pass-rate", "50%")
	for _, rate := range []string{"0", "90", "NaN", "most"} {
		run(2, "--pass-rate must be", "eval", in("agent.yaml"), in("cases"), "--pass-rate", rate)
	}
	run(0, `ok +\S+refund.yaml`, "check", in("cases"))
	run(2, `invalid.yaml:2: .*'cots'`, "check", in("invalid.yaml"))

	var report struct {
		Cases []struct {
			Name    string `xml:"name,attr"`
			Failure string `xml:"failure"`
		} `xml:"testsuite>testcase"`
	}
	data, err := os.ReadFile(in("junit.xml"))
	if err == nil {
		err = xml.Unmarshal(data, &report)
	}
	if err != nil || len(report.Cases) != 3 || report.Cases[0].Failure != "" || !strings.Contains(report.Cases[1].Failure, "2 times") {
		t.Errorf("err = %v; the report is:\n%s", err, data)
	}
}
