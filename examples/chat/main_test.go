//testenv:gate This package costs more to link than to run.

package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// pausingModel pauses inside its first response until the channel is closed.
type pausingModel chan struct{}

func (resume pausingModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if request.Messages[len(request.Messages)-1].Text != "Refund my order." {
		return model.Response{Text: fmt.Sprint(len(request.Messages), " messages")}, nil
	}
	onText("<b>One")
	select {
	case <-resume:
	case <-ctx.Done():
	}
	onText(" moment</b>")
	return model.Response{Text: "<b>One moment</b>", ToolCalls: []model.ToolCall{{ID: "a", Name: "refund", Arguments: "{}"}}}, ctx.Err()
}

func startAPI(t *testing.T, origin string, port model.Port) *httptest.Server {
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "chat.db"))
	if err != nil {
		t.Fatal(err)
	}
	refund := psych.NewTool("refund", "Refund the order.", func(context.Context, psych.Scope, struct{}) (string, error) { return "done", nil })
	runtime, err := psych.New(psych.Options{Store: store, Model: psych.UseModel(port), Tools: []psych.HostTool{refund.Destructive()}})
	if err != nil {
		t.Fatal(err)
	}
	version, err := psych.ParseSpec("support.yaml", []byte("{name: support, model: m, tools: [refund]}"))
	if err != nil {
		t.Fatal(err)
	}
	go runtime.Serve(t.Context())
	api := httpapi.New(httpapi.Options{
		Runtime: runtime, CORSOrigins: []string{origin},
		Specs:  func() map[string]spec.Version { return map[string]spec.Version{"support": version} },
		Access: access.Known{"psych_example_cho": {Scope: psych.Scope{Tenant: "acme", Principal: "cho"}, Roles: []access.Role{access.Approver}}},
	})
	server := httptest.NewServer(api)
	t.Cleanup(func() {
		api.EndStreams()
		server.Close()
		runtime.Close(context.Background())
		store.Close()
	})
	return server
}

func TestChatPage_StreamsReconnectsAndApprovesInBrowser(t *testing.T) {
	tab := browser.Start(t).Open(t, browser.Look{})
	site := httptest.NewServer(http.FileServerFS(page))
	defer site.Close()
	resume := make(pausingModel)
	api := startAPI(t, site.URL, resume)
	tab.Do(`
		await page.goto(given[0]);
		await page.getByText("Settings").click();
		await page.getByLabel("API").fill(given[1]);
		await page.getByLabel("Message").fill("Refund my order.");
		await page.keyboard.press("Enter");
		await page.getByText("<b>One").waitFor();`, []string{site.URL, api.URL}, nil)
	api.CloseClientConnections()
	close(resume)
	want := []string{"Refund my order.", "<b>One moment</b>", "refund needs approval: {}", "refund: ok", "3 messages", "Thanks.", "5 messages"}
	tab.Do(`
		await page.getByRole("button", {name: "Approve"}).click();
		await page.getByLabel("Message").fill("Thanks.");
		await page.getByRole("button", {name: "Send"}).click();
		await seeTexts(page.locator("#log p"), given);`, want, nil)
	tab.Do(`
		await page.getByLabel("Message").fill("Refund my order.");
		await page.getByRole("button", {name: "Send"}).click();
		await page.getByText("Sent earlier: 1 × {} (ok). This call may repeat that.").waitFor();
		const headers = {Authorization: "Bearer psych_example_cho"};
		const {runs} = await (await page.request.get(given + "/v1/runs", {headers})).json();
		await page.request.post(given + "/v1/conversations/" + runs[0].conversation + "/messages", {headers, data: {input: "<b>No</b>"}});
		await page.getByRole("button", {name: "Approve"}).click();
		await page.getByText("Nothing was approved").waitFor();
		await page.getByText('Message since the call: "<b>No</b>"').waitFor();`, api.URL, nil)
	if violations := tab.Violations(); len(violations) > 0 {
		t.Errorf("accessibility: %v", violations)
	}
}
