package clients_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const pageURI, adminURI = "ui://app/index.html", "ui://app/admin.html"

func contain(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(got, part) {
			t.Errorf("%.1000s\ndoes not contain %s", got, part)
		}
	}
}

func (c *client) readPage(uri string) gjson.Result {
	return c.request("resources/read", fmt.Sprintf(`"uri":%q,`, uri))
}

// libraryServer starts a go-sdk server with resources, three to a page, and two tools that have pages. kind is a revision or "sse".
func libraryServer(t *testing.T, name, kind string) spec.Server {
	server := mcp.NewServer(&mcp.Implementation{Name: name}, &mcp.ServerOptions{PageSize: 3})
	read := func(ctx context.Context, request *mcp.ReadResourceRequest) (*mcp.ReadResourceResult, error) {
		content := &mcp.ResourceContents{URI: request.Params.URI, Text: name + " has " + request.Params.URI, Meta: mcp.Meta{"ui": map[string]any{"prefersBorder": true}}}
		switch request.Params.URI {
		case "table://latin.csv":
			content.Text, content.Blob, content.MIMEType = "", []byte("caf\xe9"), "text/csv"
		case "table://ask":
			answer, err := request.Session.Elicit(ctx, &mcp.ElicitParams{Mode: "form", Message: "Who?", RequestedSchema: gjson.Get(form, "requestedSchema").Value()})
			if err != nil {
				return nil, err
			}
			content.Text = answer.Action
		}
		return &mcp.ReadResourceResult{Contents: []*mcp.ResourceContents{content}}, nil
	}
	for _, uri := range []string{"doc://a", "doc://b", pageURI, adminURI} {
		server.AddResource(&mcp.Resource{URI: uri, Name: "n"}, read)
	}
	server.AddResourceTemplate(&mcp.ResourceTemplate{URITemplate: "table://{name}", Name: "tables"}, read)
	for tool, meta := range map[string]mcp.Meta{"show": {"ui": map[string]any{"resourceUri": pageURI}}, "admin": {"ui/resourceUri": adminURI}} {
		server.AddTool(&mcp.Tool{Name: tool, Meta: meta, InputSchema: json.RawMessage(`{"type":"object"}`)}, func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.ResourceLink{URI: "doc://b", Name: "b"}}}, nil
		})
	}
	get, transport := func(*http.Request) *mcp.Server { return server }, messages.TransportHTTP
	var handler http.Handler = mcp.NewStreamableHTTPHandler(get, &mcp.StreamableHTTPOptions{Stateless: kind == gatewayNewest})
	if kind == "sse" {
		handler, transport = mcp.NewSSEHandler(get, nil), messages.TransportSSE
	}
	listening := httptest.NewServer(handler)
	t.Cleanup(func() { listening.CloseClientConnections(); listening.Close() })
	return spec.Server{Name: name, URL: listening.URL, Transport: transport, Preload: new(true)}
}

// runCalls runs an agent that makes the calls, each a name and arguments, and returns their outcomes in order.
func runCalls(t *testing.T, options psych.Options, server spec.Server, calls ...string) (outcomes []journal.ToolCallFinished) {
	var requested []model.ToolCall
	for i, call := range calls {
		name, arguments, _ := strings.Cut(call, " ")
		requested = append(requested, harness.Call(fmt.Sprint("c", i), name, arguments))
	}
	options.Model = psych.UseModel(harness.Play(harness.Ask(requested...), harness.Say("done")))
	got := harness.RunAgent(t, newRuntime(t, options), harness.Agent(t, nil, server))
	for _, call := range requested {
		outcomes = append(outcomes, got.Finished[call.ID])
	}
	return outcomes
}

func TestResources_AreToolsOnEveryTransport(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{gatewayNewest, gatewayOlder, "sse"} {
		t.Run(kind, func(t *testing.T) {
			server := libraryServer(t, "s", kind)
			server.Resources = true
			got := runCalls(t, psych.Options{}, server, `s__list_resources {}`, `s__show {}`, `s__read_resource {"uri":"doc://b"}`,
				`s__read_resource {"uri":"table://latin.csv"}`, `s__read_resource {"uri":"doc://none"}`, `s__list_resources {"cursor":"7"}`, `s__read_resource {"uri":""}`)
			contain(t, got[0].Result, `"uriTemplate":"table://{name}"`, `"uri":"doc://a"`)
			contain(t, got[1].Result, "[link to a resource, doc://b")
			if got[2].Result != "s has doc://b" || len(got[3].Parts) != 1 || string(got[3].Parts[0].Data) != "caf\xe9" || got[3].Parts[0].Name != "latin.csv" {
				t.Errorf("read %+v and %+v", got[2], got[3])
			}
			for i, want := range []string{"not found", "cursor must be", "uri must be"} {
				if contain(t, got[4+i].Result, want); got[4+i].Outcome != journal.OutcomeError {
					t.Errorf("%s: the outcome is %s", want, got[4+i].Outcome)
				}
			}
			last := runCalls(t, psych.Options{}, server, `s__list_resources {"cursor":`+gjson.Get(got[0].Result, "next_cursor").Raw+`}`)[0]
			equalJSON(t, "the last page", last.Result, `{"resources":[{"uri":"`+pageURI+`","name":"n"}]}`)
		})
	}
}

func TestResources_FollowTheSpecAndPlanes(t *testing.T) {
	t.Parallel()
	server := libraryServer(t, "s", gatewayNewest)
	calls := []string{`s__list_resources {}`, `s__read_resource {"uri":"doc://a"}`}
	for _, c := range []struct {
		resources     bool
		allow, tenant []string
		want          string
	}{
		{false, nil, []string{"*"}, "refused refused"},
		{true, []string{"list*"}, []string{"*"}, "ok refused"},
		{true, nil, []string{"read_resource"}, "refused ok"},
	} {
		server.Resources, server.Allow = c.resources, c.allow
		got := runCalls(t, psych.Options{Tenants: map[string]psych.Tenant{"acme": {Allow: map[string][]string{"s": c.tenant}}}}, server, calls...)
		if outcomes := fmt.Sprint(got[0].Outcome, " ", got[1].Outcome); outcomes != c.want {
			t.Errorf("%+v: got %s", c, outcomes)
		}
	}
}

func TestResources_OfUnusualServers(t *testing.T) {
	t.Parallel()
	const key = "a-key-that-must-stay-secret"
	mock := mcptest.NewServer(t, mcptest.Tools(harness.Tool("list_resources", func(mcptest.Call) mcptest.Result { return mcptest.Text("its own") })))
	server := spec.Server{Name: "s", URL: mock.URL(), Resources: true, Credential: "key"}
	run := func(call string) journal.ToolCallFinished {
		return runCalls(t, psych.Options{MCP: &psych.MCP{Secrets: harness.Secrets{"acme": {"key": key}}}}, server, call)[0]
	}
	respond := func(method, result string) {
		mock.On(method, mcptest.JSON(`{"jsonrpc":"2.0","id":$ID,"result":`+result+`}`))
	}
	const list, read = `s__list_resources {}`, `s__read_resource {"uri":"a:b"}`
	contain(t, run(list).Result, "its own")
	mock.SetTools()
	for _, call := range []string{list, read} {
		if got := run(call); got.Outcome != journal.OutcomeError || !strings.Contains(got.Result, "does not offer resources") {
			t.Errorf("without resources: %+v", got)
		}
	}
	respond("resources/list", `{"resources":[{"uri":"a:b?key=`+key+`","icons":[]}]}`) // and no templates
	equalJSON(t, "the list", run(list).Result, `{"resources":[{"uri":"a:b?key=[redacted]"}]}`)
	for result, want := range map[string]string{
		`{"contents":[{"uri":"a:b","text":"key ` + key + `"}]}`:            "key [redacted]",
		`{"contents":[{"uri":"a:1","text":"x"},{"uri":"a:2","text":"y"}]}`: "a:2]\ny",
		`{"contents":[]}`: "no contents",
		`{"contents":7}`:  "malformed resource",
		`{"contents":[{"text":"` + strings.Repeat("x", 16<<20) + `"}]}`: "bytes",
	} {
		respond("resources/read", result)
		contain(t, run(read).Result, want)
	}
}

func TestGateway_RelaysResourceToolsWithPinsAndInput(t *testing.T) {
	t.Parallel()
	server := libraryServer(t, "s", gatewayOlder)
	server.Resources = true
	runtime := newRuntime(t, psych.Options{Store: harness.NewStore(t)})
	runtime.SetPins(harness.PinsOf(t, runtime, server.URL+"/"))
	c := connect(t, gatewayServe(t, server, runtime)+"a", "ann", gatewayNewest)
	equalJSON(t, "read-only tools", c.request("tools/list", "").Get("result.tools.#(annotations.readOnlyHint==true)#.name").Raw, `["s__list_resources","s__read_resource"]`)
	c.answer = accepted
	equalJSON(t, "text", c.call("s__read_resource", `{"uri":"table://ask"}`).Get("result.content.0.resource.text").Raw, `"accept"`)
}

func TestGateway_ServesOnlyPagesOfOfferedTools(t *testing.T) {
	t.Parallel()
	version := harness.Agent(t, nil, libraryServer(t, "shop", gatewayNewest), libraryServer(t, "bank", gatewayOlder))
	specs := func() map[string]spec.Version { return map[string]spec.Version{"a": version} }
	runtime := newRuntime(t, psych.Options{Tenants: map[string]psych.Tenant{"globex": {Allow: map[string][]string{"shop": {"show"}, "bank": {"none"}}}}})
	api := httpapi.New(httpapi.Options{Runtime: runtime, Access: gatewayCallers, Specs: specs, Rate: 1 << 20, Burst: 1 << 20})
	front := httptest.NewServer(gateway.New(gateway.Options{Runtime: runtime, Door: api, Specs: specs}))
	t.Cleanup(front.Close)
	for revision, notFound := range map[string]int64{gatewayOlder: -32002, gatewayNewest: -32602} {
		ann, eve := connect(t, front.URL+"/mcp/a", "ann", revision), connect(t, front.URL+"/mcp/a", "eve", revision)
		tools := ann.request("tools/list", "").Get("result.tools")
		uriOf := func(tool, key string) string { return tools.Get(`#(name=="` + tool + `")._meta.` + key).Str }
		for uri, want := range map[string]string{
			uriOf("shop__show", "ui.resourceUri"): "shop has " + pageURI, uriOf("bank__show", "ui.resourceUri"): "bank has " + pageURI,
			uriOf("bank__admin", "ui/resourceUri"): "bank has " + adminURI,
		} {
			got := ann.readPage(uri).Get("result.contents.0")
			if got.Get("text").Str != want || got.Get("uri").Str != uri || !got.Get("_meta.ui.prefersBorder").Bool() {
				t.Errorf("%s is %s, want %s", uri, got.Raw, want)
			}
		}
		if listed := ann.request("resources/list", "").Get("result.resources.#").Int(); listed != 4 || !ann.handshake.Get("capabilities.resources").IsObject() {
			t.Errorf("%d pages are listed after the handshake %s", listed, ann.handshake.Raw)
		}
		equalJSON(t, "a URI of one server", eve.request("tools/list", "").Get("result.tools.#._meta.ui.resourceUri").Raw, `["`+pageURI+`"]`)
		contain(t, eve.readPage(pageURI).Raw, "shop has "+pageURI)
		for c, uris := range map[*client][]string{ann: {pageURI, "doc://a"}, eve: {adminURI, "doc://a", uriOf("bank__show", "ui.resourceUri")}} {
			for _, uri := range uris {
				if got := c.readPage(uri); got.Get("error.code").Int() != notFound {
					t.Errorf("%s reads %s: %s", c.token, uri, got.Raw)
				}
			}
		}
	}
}
