//testenv:gate This package costs more to link than to run.

package main

import (
	"context"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
)

const answers = "acme: Order 7 of acme has shipped.\nglobex: Order 7 of globex is being packed.\n"

// runWorker returns what the worker prints. It fails the test if the worker fails or leaves a file behind.
func runWorker(ctx context.Context, t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("TMPDIR", dir)
	shop := startShop()
	defer shop.Close()
	var out strings.Builder
	if err := work(ctx, &out, shop.URL); err != nil {
		t.Errorf("the worker failed: %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the worker left %v: %v", left, err)
	}
	return out.String()
}

// useMockModel points the worker at a model that looks up the order and repeats the result. It calls onRequest first.
func useMockModel(t *testing.T, onRequest func()) *mcptest.Model {
	model := mcptest.NewModel(t)
	model.RequireKey("sk-test")
	model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		onRequest()
		if last := request.Messages[len(request.Messages)-1]; last.Role == "tool" {
			return mcptest.Say(last.Content)
		}
		return mcptest.Ask(mcptest.ModelCall{Name: "shop__find_order", Arguments: `{"order":7}`})
	})
	t.Setenv("OPENAI_BASE_URL", model.URL())
	t.Setenv("OPENAI_API_KEY", "sk-test")
	return model
}

func TestWorker_NeedsNoKey(t *testing.T) {
	t.Setenv("OPENAI_API_KEY", "")
	if out := runWorker(t.Context(), t); out != answers {
		t.Errorf("printed %q", out)
	}
}

func TestWorker_UsesTheModelOfItsKey(t *testing.T) {
	model := useMockModel(t, func() {})
	if out := runWorker(t.Context(), t); out != answers || len(model.Requests()) != 4 {
		t.Errorf("printed %q after %d requests", out, len(model.Requests()))
	}
}

func TestWorker_ShutsDownDuringARun(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	useMockModel(t, interrupt)
	if out := runWorker(ctx, t); out != "shutting down\n" {
		t.Errorf("printed %q", out)
	}
}

func TestWorker_ShutsDownDuringItsSetup(t *testing.T) {
	t.Setenv("OPENAI_API_KEY", "")
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	if out := runWorker(ctx, t); out != "shutting down\n" {
		t.Errorf("printed %q", out)
	}
}

func TestShop_RejectsUnknownTokensAndClients(t *testing.T) {
	shop := startShop()
	defer shop.Close()
	for _, path := range []string{"/mcp", "/token"} {
		request, _ := http.NewRequest(http.MethodPost, shop.URL+path, nil)
		request.Header.Set("Authorization", "Bearer unknown")
		response, err := shop.Client().Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusUnauthorized {
			t.Errorf("%s responded with %s", path, response.Status)
		}
	}
}
