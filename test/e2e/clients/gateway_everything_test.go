package clients_test

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/everything"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/spec"
)

// everythingArguments has the arguments of the tools that need some. None reaches the network.
var everythingArguments = map[string]string{
	"echo":                           `{"message":"<é>\n\u2028"}`,
	"get-annotated-message":          `{"messageType":"error","includeImage":true}`,
	"get-structured-content":         `{"location":"Chicago"}`,
	"get-sum":                        `{"a":1,"b":2.5}`,
	"gzip-file-as-resource":          `{"name":"a.gz","data":"data:text/plain,hello","outputType":"resource"}`,
	"simulate-research-query":        `{"topic":"tea"}`,
	"trigger-long-running-operation": `{"duration":0.3,"steps":3}`,
}

// volatile matches session IDs, task IDs and times of day.
var volatile = regexp.MustCompile(`[0-9a-f-]{32,36}|\d+:\d\d:\d\d(.[AP]M)?`)

func TestGateway_MatchesServerEverything(t *testing.T) {
	t.Parallel()
	upstream := everything.Start(t, everything.StreamableHTTP)
	url := gatewayServe(t, spec.Server{URL: upstream, Session: spec.SessionRun}, newRuntime(t, psych.Options{Store: harness.NewStore(t)})) + "a"
	direct := (&client{t: t, url: upstream, revision: gatewayOlder, modes: "{}", answer: accepted}).open() // the runtime's capabilities
	relayed := []*client{connect(t, url, "ann", gatewayOlder), connect(t, url, "ann", gatewayNewest)}
	tools := direct.request("tools/list", "").Get("result.tools")
	if len(tools.Array()) < 13 {
		t.Fatalf("the server lists only %s", tools.Get("#.name"))
	}
	for _, c := range relayed {
		equalJSON(t, "instructions", c.handshake.Get("instructions").Raw, direct.handshake.Get("instructions").Raw)
		equalJSON(t, "tools", strings.ReplaceAll(c.request("tools/list", "").Get("result.tools").Raw, `"s__`, `"`), tools.Raw)
	}
	for _, tool := range tools.Array() {
		name := tool.Get("name").Str
		arguments := cmp.Or(everythingArguments[name], "{}")
		var want gjson.Result
		if tool.Get("execution.taskSupport").Str == "required" {
			direct.progress, direct.questions = nil, nil
			created := direct.request("tools/call", fmt.Sprintf(`"name":%q,"arguments":%s,"task":{},`, name, arguments))
			want = direct.request("tasks/result", `"taskId":`+created.Get("result.task.taskId").Raw+",")
		} else {
			want = direct.call(name, arguments)
		}
		if want.Get("result.isError").Bool() {
			t.Errorf("%s needs other arguments: %s", name, want.Raw)
		}
		for _, c := range relayed {
			c.answer = direct.answer
			got := c.call("s__"+name, arguments)
			equalJSON(t, name, volatile.ReplaceAllString(got.Get("result").Raw, ""), volatile.ReplaceAllString(want.Get("result").Raw, ""))
			equalJSON(t, name+" questions", array(c.questions), array(direct.questions))
			if len(direct.progress) > 0 {
				equalJSON(t, name+" progress", array(c.progress), array(direct.progress))
			}
		}
	}
}
