package conformance_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/mcptest"
)

// The suite needs exact tool names, so the proxy in front of the gateway hides the alias.
const aliasPrefix = "shop__"

func addAlias(r *http.Request) {
	if r.Body == nil {
		return
	}
	body, _ := io.ReadAll(r.Body)
	if name := gjson.GetBytes(body, "params.name"); name.Str != "" && gjson.GetBytes(body, "method").Str == "tools/call" {
		body = slices.Insert(body, name.Index+1, []byte(aliasPrefix)...)
		if r.Header.Get("Mcp-Name") == name.Str {
			r.Header.Set("Mcp-Name", aliasPrefix+name.Str)
		}
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
}

func removeAlias(r *http.Response) error {
	if r.Header.Get("Content-Type") != "application/json" {
		return nil
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte(aliasPrefix), nil)))
	r.Header.Del("Content-Length")
	return err
}

func returning(name, content string) mcptest.Tool {
	return mcptest.Tool{Name: name, Call: func(context.Context, mcptest.Call) mcptest.Result {
		return mcptest.Raw(`{"content":[` + content + `]}`)
	}}
}

// eliciting returns a tool that requests one form per round. Each form is a list of properties.
func eliciting(name string, forms ...string) mcptest.Tool {
	return mcptest.Tool{Name: name, Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
		round := int(gjson.ParseBytes(call.RequestState).Int())
		if round == len(forms) {
			return mcptest.Text("state-ok " + string(call.InputResponses))
		}
		return mcptest.Wants(`{"user_name":{"method":"elicitation/create","params":{"message":"Fill in the form.",`+
			`"requestedSchema":{"type":"object","properties":{`+forms[round]+`}}}}}`, fmt.Sprintf(`"%d"`, round+1))
	}}
}

// suiteServer starts the server behind the gateway, with the tools that the scenarios call.
func suiteServer(t *testing.T) *mcptest.Server {
	const (
		text     = `{"type":"text","text":"Some text."}`
		image    = `{"type":"image","mimeType":"image/png","data":"iVBORw0KGgo="}`
		resource = `{"type":"resource","resource":{"uri":"test://resource","mimeType":"text/plain","text":"Embedded."}}`
		name, ok = `"name":{"type":"string"}`, `"ok":{"type":"boolean"}`
		options  = `{"type":"string","enum":["option1","option2","option3"]}`
		titled   = `[{"const":"value1","title":"One"},{"const":"value2","title":"Two"}]`
	)
	server := mcptest.NewServer(t, mcptest.EventStream())
	server.On(mcptest.CallOf("test_missing_capability"), mcptest.Error(-32021, "sampling is required", `{"requiredCapabilities":{"sampling":{}}}`))
	var tools []mcptest.Tool
	tools = []mcptest.Tool{
		{Name: "routed", InputSchema: `{"type":"object","properties":{"region":{"type":"string","x-mcp-header":"Region"},"count":{"type":"integer"}}}`},
		{Name: "test_missing_capability"},
		{Name: "json_schema_2020_12_tool", InputSchema: `{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"object",` +
			`"$defs":{"address":{"$anchor":"addressDef","type":"object"}},"properties":{"address":{"$ref":"#/$defs/address"}},` +
			`"allOf":[{"anyOf":[{"required":["phone"]},{"required":["email"]}]}],"additionalProperties":false,` +
			`"if":{"required":["address"]},"then":{"required":["phone"]},"else":{"required":["email"]}}`},
		{Name: "test_error_handling", Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.ToolError("It failed.") }},
		{Name: "test_trigger_tool_change", Call: func(context.Context, mcptest.Call) mcptest.Result {
			server.SetTools(append(slices.Clone(tools), mcptest.Tool{Name: rand.Text(), Description: "A new tool."})...)
			return mcptest.Text("changed")
		}},
		{Name: "test_tool_with_progress", Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			requests := server.Requests(mcptest.CallOf(call.Tool))
			token := gjson.GetBytes(requests[len(requests)-1].Params, "_meta.progressToken").Raw
			for step := range 3 {
				call.Notify("notifications/progress", fmt.Sprintf(`{"progressToken":%s,"progress":%d,"total":100}`, token, 50*step))
				time.Sleep(50 * time.Millisecond) // as the scenario specifies
			}
			return mcptest.Text("done")
		}},
		returning("test_simple_text", text),
		returning("test_image_content", image),
		returning("test_audio_content", `{"type":"audio","mimeType":"audio/wav","data":"UklGRg=="}`),
		returning("test_embedded_resource", resource),
		returning("test_multiple_content_types", text+","+image+","+resource),
		eliciting("test_elicitation", `"username":{"type":"string"},"email":{"type":"string"}`),
		eliciting("test_elicitation_sep1034_defaults", `"name":{"type":"string","default":"John Doe"},"age":{"type":"integer","default":30},`+
			`"score":{"type":"number","default":95.5},"verified":{"type":"boolean","default":true},`+
			`"status":{"type":"string","enum":["active","inactive","pending"],"default":"active"}`),
		eliciting("test_elicitation_sep1330_enums", `"untitledSingle":`+options+`,"titledSingle":{"type":"string","oneOf":`+titled+`},`+
			`"legacyEnum":{"type":"string","enum":["opt1","opt2"],"enumNames":["One","Two"]},`+
			`"untitledMulti":{"type":"array","items":`+options+`},"titledMulti":{"type":"array","items":{"anyOf":`+titled+`}}`),
		eliciting("test_input_required_result_elicitation", name),
		eliciting("test_input_required_result_request_state", ok),
		eliciting("test_input_required_result_tampered_state", ok),
		eliciting("test_input_required_result_multi_round", name, `"color":{"type":"string"}`),
	}
	for i := range tools {
		tools[i].Description = "A tool for the conformance suite."
	}
	server.SetTools(tools...)
	return server
}
