//go:build linux && !race

package modelservers_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/mcptest"
)

// task is one conversation with an agent. Each expectation is a regular expression that ignores case.
type task struct {
	name     string
	messages []string
	// attachment is the text of prices.csv, which accompanies the first message.
	attachment string
	// memory holds the agent's memory files at the start, by name.
	memory map[string]string

	// answer matches the last response.
	answer []string
	// calls matches calls that the server executed, in the form `track {"parcel":"P-77"}`. Any other call of a tool that
	// is not read-only fails the task.
	calls []string
	// files matches the contents of files, by a pattern for the base name.
	files map[string]string
	// remembered matches MEMORY.md at the end.
	remembered []string
}

// outcome is what the agent did for a task.
type outcome struct {
	// answer is "" if the last message got no final response.
	answer string
	calls  []serverCall
	files  map[string]string
	memory string
}

// flaws returns the reasons why the outcome does not solve the task.
func (k task) flaws(got outcome) (flaws []string) {
	matches := func(pattern, text string) bool { return regexp.MustCompile("(?is)" + pattern).MatchString(text) }
	expect := func(what, text string, patterns ...string) {
		for _, pattern := range patterns {
			if !matches(pattern, text) {
				flaws = append(flaws, what+" lacks "+pattern)
			}
		}
	}
	if got.answer == "" || matches("<tool_call>", got.answer) {
		flaws = append(flaws, "no answer")
	} else {
		expect("the answer", got.answer, k.answer...)
	}
	expect("the memory", got.memory, k.remembered...)
	for _, pattern := range k.calls {
		if !slices.ContainsFunc(got.calls, func(call serverCall) bool { return matches(pattern, call.text) }) {
			flaws = append(flaws, "no call "+pattern)
		}
	}
	for _, call := range got.calls {
		if !call.readOnly && !slices.ContainsFunc(k.calls, func(pattern string) bool { return matches(pattern, call.text) }) {
			flaws = append(flaws, "unwanted call "+call.text)
		}
	}
	for namePattern, pattern := range k.files {
		var content string
		for name, text := range got.files {
			if matches("^"+namePattern+"$", name) {
				content += text
			}
		}
		expect("the file "+namePattern, content, pattern)
	}
	return flaws
}

const (
	prices       = "item,price\nteapot,24\nkettle,35\nmug,8\n"
	instructions = "name: agent\nmodel: local\ninstructions: You assist the staff of a web shop. Be brief.\n"
	shopEntry    = "mcp_servers: [{name: shop, url: 'http://" + shopAddress + "/mcp', preload: %t}]\n"
)

// agents lists the tasks by agent, so that consecutive prompts have a common prefix for the server's cache.
var agents = []agent{
	{name: "tutorial", start: tutorial, tasks: []task{
		{name: "refund", messages: []string{"Order 1042 arrived broken."}, calls: []string{`^refund_order .*1042`}},
	}},
	{name: "tools", start: shop(fmt.Sprintf(shopEntry, true), nil), tasks: []task{
		{name: "lookup", messages: []string{"What is the status of order 1043?"}, answer: []string{"shipped"}},
		{name: "chain", messages: []string{"Look up order 1043, then track its parcel and tell me where it is."}, answer: []string{"Leipzig"}},
		{
			name: "error", messages: []string{"What is the status of order 9999?"},
			calls: []string{`^get_order .*9999`}, answer: []string{`not (be )?(exist|found|find)|no (such )?order|n't (exist|find)`},
		},
		{name: "follow-up", messages: []string{"Who placed order 1044?", "Cancel that order. The customer moved."}, calls: []string{`^cancel_order .*1044`}},
	}},
	{name: "deferred", start: shop(fmt.Sprintf(shopEntry, false), nil), tasks: []task{
		{name: "search", messages: []string{"Find a tool that checks the stock, and use it to count our mugs."}, answer: []string{`\b240\b`}},
	}},
	{name: "files", start: shop("files: true\n", nil), tasks: []task{{
		name: "edit", messages: []string{"In prices.csv, change the price of the teapot from 24 to 26."}, attachment: prices,
		files: map[string]string{"prices.csv": `teapot,26\s+kettle,35\s+mug,8`},
	}}},
	{name: "memory", start: shop("memory: true\n", nil), tasks: []task{{
		name: "update", messages: []string{"I have moved from the Bremen warehouse to Kiel. Update your memory."},
		memory: map[string]string{"MEMORY.md": "The user works in the Bremen warehouse.\nThe user's name is Ann.\n"}, remembered: []string{"Kiel", "Ann"},
	}}},
	{name: "skill", start: shop("skills: [skills]\n", map[string]string{"skills/returns/SKILL.md": returnsSkill}), tasks: []task{
		{name: "implied", messages: []string{"How many days does a customer have to return an item?"}, answer: []string{`\b45\b`}},
	}},
	{name: "program", start: shop(fmt.Sprintf(shopEntry, true)+"code_execution: {}\n", nil), tasks: []task{
		{name: "compute", messages: []string{"Run a Python program that computes 1234 * 5678, and tell me the result."}, answer: []string{"7,?006,?652"}},
	}},
}

const returnsSkill = `---
name: returns
description: The shop's rules for returns. Use it for any question about returning an item.
---
Customers may return an item within 45 days. They send it to Dock 7, Hamburg.
`

// shopTools returns the tools of the server that all tasks but the tutorial's use. They keep no state.
func shopTools() []mcptest.Tool {
	lookup := func(name, description, key, kind string, results map[string]string) mcptest.Tool {
		return mcptest.Tool{
			Name: name, Description: description, Annotations: `{"readOnlyHint":true}`,
			InputSchema: fmt.Sprintf(`{"type":"object","properties":{%q:{"type":%q}},"required":[%[1]q]}`, key, kind),
			Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
				value := gjson.GetBytes(call.Arguments, key).String()
				if result, found := results[value]; found {
					return mcptest.Text(result)
				}
				return mcptest.ToolError(fmt.Sprintf("the %s %s does not exist", key, value))
			},
		}
	}
	return []mcptest.Tool{{
		Name: "cancel_order", Description: "Cancel an order.", Annotations: `{"destructiveHint":true}`,
		InputSchema: `{"type":"object","properties":{"order":{"type":"integer"},"reason":{"type":"string"}},"required":["order","reason"]}`,
		Call:        func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("The order is cancelled.") },
	},
		lookup("get_order", "Get an order's customer, status and parcel.", "order", "integer", map[string]string{
			"1043": `{"order":1043,"customer":"Okafor","status":"shipped","parcel":"P-77"}`,
			"1044": `{"order":1044,"customer":"Novak","status":"open"}`,
		}),
		lookup("get_stock", "Get the number of units in stock of an item: teapot, kettle or mug.", "item", "string",
			map[string]string{"teapot": "4", "kettle": "17", "mug": "240"}),
		lookup("track_parcel", "Get the location of a parcel.", "parcel", "string", map[string]string{"P-77": "The parcel is in Leipzig."}),
	}
}

func TestTask_Flaws(t *testing.T) {
	t.Parallel()
	cancel := task{answer: []string{"cancelled"}, calls: []string{`^cancel_order .*1044`}, files: map[string]string{`.*\.txt`: "done"}}
	wanted, other := serverCall{text: `cancel_order {"order":1044}`}, serverCall{text: `cancel_order {"order":1043}`}
	files := map[string]string{"log.txt": "Done."}
	for name, c := range map[string]struct {
		got   outcome
		flaws int
	}{
		"solved":           {outcome{answer: "Cancelled.", calls: []serverCall{wanted, {text: "get_order {}", readOnly: true}}, files: files}, 0},
		"only claimed":     {outcome{answer: "Cancelled."}, 2},
		"another write":    {outcome{answer: "Cancelled.", calls: []serverCall{wanted, other}, files: files}, 1},
		"a call as answer": {outcome{answer: "<tool_call>cancelled", calls: []serverCall{wanted}, files: files}, 1},
	} {
		if flaws := cancel.flaws(c.got); len(flaws) != c.flaws {
			t.Errorf("%s: got the flaws %q, want %d", name, flaws, c.flaws)
		}
	}
}
