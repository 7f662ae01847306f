package storage_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

func openSQLite(t *testing.T) *sqlite.Store {
	s := must(sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db")))
	t.Cleanup(func() { s.Close() })
	return s
}

// requestAsAnn sends one request to a new runtime, with the role approver.
func requestAsAnn(t *testing.T, options psych.Options, method, path string) string {
	t.Helper()
	options.Model = psych.OpenAI(mcptest.NewModel(t).URL(), nil)
	runtime := must(psych.New(options))
	defer runtime.Close(t.Context())
	api := httpapi.New(httpapi.Options{Runtime: runtime, Access: access.Known{"ann": {Scope: ann, Roles: []access.Role{access.Approver}}}})
	request := httptest.NewRequest(method, path, strings.NewReader("{}"))
	request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}}
	response := httptest.NewRecorder()
	api.ServeHTTP(response, request)
	if response.Code != http.StatusOK {
		t.Fatalf("%s: %d %s", path, response.Code, response.Body)
	}
	return response.Body.String()
}

// countedReads counts the pages of records that are read from a store, and the messages in their histories.
type countedReads struct {
	journal.Store
	pages, inherited int
}

func (c *countedReads) Unwrap() journal.Store { return c.Store }

func (c *countedReads) ReadPage(ctx context.Context, id string, after int64, detail journal.Detail) ([]journal.Record, bool, error) {
	records, more, err := c.Store.(journal.Pager).ReadPage(ctx, id, after, detail)
	c.pages++
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.RunStarted:
			c.inherited += len(entry.History)
		case journal.HistoryJoined:
			c.inherited += len(entry.History)
		}
	}
	return records, more, err
}

// writeChat stores the conversation "run0". Each message has an attachment, every second one was queued, and that of
// "run5" was withdrawn from the queue.
func writeChat(t *testing.T, s store, length int) {
	var history []model.Message
	for i := range length {
		started := startAs(ann, "crm")
		started.Input = fmt.Sprint("question ", i)
		started.Attachments = []model.Part{{Type: model.PartFile, Name: "a.txt", MediaType: "text/plain", Data: fmt.Append(nil, "file ", i)}}
		if i > 0 {
			started.Conversation = "run0"
			started.Follows = fmt.Sprint("run", i-1)
		}
		started.Queued = i%2 == 1
		rest := []journal.Entry{journal.TurnStarted{Turn: 1}, journal.ModelCallFinished{Turn: 1, Text: fmt.Sprint("answer ", i)}, completed}
		switch {
		case i == 5:
			rest = []journal.Entry{journal.RunFinished{State: journal.StateAborted}}
		case started.Queued:
			rest = append([]journal.Entry{journal.HistoryJoined{From: started.Follows, History: history}}, rest...)
		default:
			started.History = history
		}
		check(write(t, s, fmt.Sprint("run", i), 0, minute(i), append([]journal.Entry{started}, rest...)...))
		history = append(history, model.Message{Role: model.RoleUser, Text: started.Input})
	}
}

func TestConversation_IsReadWithoutHistories(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		const length = 20
		writeChat(t, db.a, length)
		type customPager struct {
			store
			journal.Pager
		}
		type unpaged struct{ store }
		read := func(path string, maxPages int) string {
			counted := &countedReads{Store: db.a}
			got := requestAsAnn(t, psych.Options{Store: counted}, "GET", path)
			if counted.pages > maxPages || counted.inherited > 0 {
				t.Errorf("%s read %d pages with %d inherited messages, want at most %d with none", path, counted.pages, counted.inherited, maxPages)
			}
			for _, other := range []journal.Store{unpaged{db.a}, customPager{db.a, db.a.(journal.Pager)}} {
				expect(t, fmt.Sprintf("the response from a %T", other), requestAsAnn(t, psych.Options{Store: other}, "GET", path), got)
			}
			return got
		}
		read("/v1/conversations/run0?limit=2", 8)
		messages := read("/v1/conversations/run0/messages", 3*length)
		for i := range length {
			file := base64.StdEncoding.EncodeToString(fmt.Append(nil, "file ", i))
			for _, text := range []string{fmt.Sprint("question ", i), file, fmt.Sprint("answer ", i)} {
				expect(t, "whether the messages have "+text, strings.Contains(messages, text+`"`), i != 5)
			}
		}
	})
}

// countedLoads counts how often the records of other users than ann are read.
type countedLoads struct {
	tokenstore.Store
	others atomic.Int64
}

func (c *countedLoads) Load(ctx context.Context, key tokenstore.Key) (tokenstore.Record, error) {
	if key.Principal != ann.Principal {
		c.others.Add(1)
	}
	return c.Store.Load(ctx, key)
}

func TestDisconnectGrant_ReadsOnlyOwnGrants(t *testing.T) {
	t.Parallel()
	tokens := &countedLoads{Store: memory.New()}
	for _, user := range []string{"ann", "bob"} {
		owner := tokenstore.Owner{Tenant: ann.Tenant, Principal: user, URL: "https://crm.example.com/mcp"}
		must(tokens.Swap(t.Context(), tokenstore.Key{Owner: owner, Name: "grant/" + user + "/issuer"}, 0, []byte("{}")))
	}
	requestAsAnn(t, psych.Options{Store: openSQLite(t), MCP: &psych.MCP{TokenStore: tokens}}, "POST", "/v1/grants/ann/disconnect")
	expect(t, "reads of other users' grants", tokens.others.Load(), int64(0))
	expect(t, "remaining grants", len(must(tokens.List(t.Context(), tokenstore.Owner{Tenant: ann.Tenant}))), 1)
}
