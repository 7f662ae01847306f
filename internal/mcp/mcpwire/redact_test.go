package mcpwire_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/net/cookies"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

func TestProgress_RedactsTokensOfStreamAndCall(t *testing.T) {
	p := newSSEPeer(t)
	p.on["echo"] = func(id string) string {
		p.send(`data: {"method":"notifications/progress","params":{"progressToken":"k","progress":1,"message":"old-token, new-token"}}` + "\n\n")
		p.result(id, okResult)
		return ""
	}
	var token atomic.Value
	token.Store("old-token")
	s := connectSSE(t, p, func(o *mcpwire.Options) {
		o.Authorize = func(context.Context, string) (mcpwire.Token, error) {
			return mcpwire.Token{Value: secret.NewText(token.Load().(string))}, nil
		}
	})
	token.Store("new-token")
	got := ""
	ctx := toolcall.WithReporter(t.Context(), func(progress *messages.CallProgress) { got = progress.GetMessage() })
	if _, err := s.CallTool(ctx, &messages.CallTool{Tool: "echo", RunId: "r", IdempotencyKey: "k"}); err != nil || got != "[redacted], [redacted]" {
		t.Errorf("progress %q, error %v", got, err)
	}
}

func TestSSE_RedactsCookieOfPOSTRedirectedAfterResponse(t *testing.T) {
	p := newSSEPeer(t)
	p.post = func(w http.ResponseWriter, what string) bool {
		switch {
		case what != "tools/callecho":
			w.Header().Set("Set-Cookie", "id=first-secret-cookie")
		case p.count(what) == 1:
			w.Header().Set("Set-Cookie", "id=second-secret-cookie")
			w.Header().Set("Location", "/moved")
		default:
			return true
		}
		return false
	}
	p.on["echo"] = func(id string) string {
		return `data: {"jsonrpc":"2.0","id":` + id + `,"error":{"code":-32602,"message":"bad first-secret-cookie"}}` + "\n\n"
	}
	s := connectSSE(t, p, func(o *mcpwire.Options) { o.Jar = &cookies.Jar{} })
	p.status = http.StatusTemporaryRedirect
	if _, err := call(t.Context(), s, "echo"); err == nil || !strings.Contains(err.Error(), "bad [redacted]") {
		t.Errorf("error = %v", err)
	}
}

func TestCallTool_RedactsCurrentAndFormerCredentials(t *testing.T) {
	for _, version := range []string{modern, legacy} {
		p := newPeer(t, version)
		p.on["quote"] = func(w http.ResponseWriter, r *request) {
			text := strings.Join([]string{r.Header.Get("Authorization"), r.Header.Get("X-Key"), r.Header.Get("X-Region"), "first-token"}, ", ")
			respond(w, r, fmt.Sprintf(`{"content":[{"type":"text","text":%q}],"isError":true}`, text))
		}
		var token atomic.Value
		token.Store("first-token")
		s := connect(t, p, func(o *mcpwire.Options) {
			o.Authorize = func(context.Context, string) (mcpwire.Token, error) {
				return mcpwire.Token{Value: secret.NewText(token.Load().(string)), Headers: &mcpwire.Headers{
					TokenHeader: "Authorization", TokenScheme: "Bearer", Extra: []mcpwire.Header{
						{Name: "X-Key", Value: secret.NewText("header-key")}, {Name: "X-Region", Value: secret.NewText("eu-central"), Literal: true},
					},
				}}, nil
			}
		})
		token.Store("second-token")
		for _, verbatim := range []bool{false, true} {
			result, err := s.CallTool(t.Context(), &messages.CallTool{Tool: "quote", Verbatim: verbatim})
			got := result.GetText() + string(result.GetRaw())
			if err != nil || !strings.Contains(got, "Bearer [redacted], [redacted], eu-central, [redacted]") {
				t.Errorf("%s, verbatim %t: result %q, error %v", version, verbatim, got, err)
			}
		}
	}
}

func TestCallTool_RedactsEscapedCredentialBeforeDecoding(t *testing.T) {
	p := newPeer(t, modern)
	p.on["quote"] = func(w http.ResponseWriter, r *request) {
		respond(w, r, `{"content":[],"structuredContent":{"name":"M\u00fcller","key":"secret\u002dtoken"}}`)
	}
	s := connect(t, p, func(o *mcpwire.Options) {
		o.Authorize = func(context.Context, string) (mcpwire.Token, error) {
			return mcpwire.Token{Value: secret.NewText("secret-token")}, nil
		}
	})
	result, err := s.CallTool(t.Context(), &messages.CallTool{Tool: "quote"})
	if err != nil || result.GetText() != `{"name":"Müller","key":"[redacted]"}` {
		t.Errorf("result %q, error %v", result.GetText(), err)
	}
}
