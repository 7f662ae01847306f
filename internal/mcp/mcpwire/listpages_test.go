package mcpwire_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/secret"
)

// byOffset serves two tools on each page, with an offset as the cursor. toolsAt returns the names at the nth request.
func byOffset(toolsAt func(n int) string) behaviour {
	requests := 0
	return func(w http.ResponseWriter, r *request) {
		requests++
		all := strings.Fields(toolsAt(requests))
		start, _ := strconv.Atoi(r.Params.Cursor)
		var page []string
		for _, name := range all[start:min(start+2, len(all))] {
			page = append(page, `{"name":"`+name+`",`+object+`}`)
		}
		next := ""
		if start+2 < len(all) {
			next = fmt.Sprintf(`,"nextCursor":"%d"`, start+2)
		}
		respond(w, r, `{"tools":[`+strings.Join(page, ",")+`]`+next+`}`)
	}
}

func rpcErrorWith(status, code int) behaviour {
	return raw(status, "application/json", fmt.Sprintf(`{"jsonrpc":"2.0","id":$ID,"error":{"code":%d,"message":"no"}}`, code))
}

func TestListTools_StartsAgainIfToolIsRemovedBetweenPages(t *testing.T) {
	const before = "a b c d e f g"
	for _, after := range []string{"b c d e f g", "a b d e f g", "a b c d e g"} {
		for lastBefore := 1; lastBefore <= 3; lastBefore++ {
			p := newPeer(t, modern)
			p.handle("tools/list", byOffset(func(n int) string {
				if n <= lastBefore {
					return before
				}
				return after
			}))
			if got := names(list(t, connect(t, p), "")); got != after {
				t.Errorf("a change to %q after page %d: got %q", after, lastBefore, got)
			}
		}
	}
}

func TestListTools_ComparesPagesOnlyOfNewList(t *testing.T) {
	p := newPeer(t, modern)
	p.handle("tools/list", byOffset(func(int) string { return "a b c d e" }))
	s := connect(t, p)
	etag := list(t, s, "").GetEtag()
	first := len(p.seen("tools/list"))
	list(t, s, etag)
	if all := len(p.seen("tools/list")); first != 5 || all != first+3 {
		t.Errorf("the first listing took %d requests, and the second %d", first, all-first)
	}
}

func TestListTools_ComparesPagesOncePerServer(t *testing.T) {
	var lists mcpwire.ToolLists
	for range 2 {
		p := newPeer(t, modern)
		p.handle("tools/list", byOffset(func(int) string { return "a b c d e" }))
		for _, want := range []int{5, 8} {
			list(t, connect(t, p, func(o *mcpwire.Options) { o.Lists = &lists }), "")
			if got := len(p.seen("tools/list")); got != want {
				t.Errorf("the sessions have sent %d requests, want %d", got, want)
			}
		}
	}
}

func TestListTools_KeepsListBrieflyIfComparisonFails(t *testing.T) {
	p := newPeer(t, modern)
	pages := byOffset(func(int) string { return "a b c" })
	p.handle("tools/list", func(w http.ResponseWriter, r *request) {
		if len(p.seen("tools/list")) == 3 {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		pages(w, r)
	})
	s := connect(t, p)
	first := list(t, s, "")
	if got := names(first); got != "a b c" || first.GetTtlMs() != 5000 {
		t.Errorf("got %q for %d ms", got, first.GetTtlMs())
	}
	if confirmed := list(t, s, first.GetEtag()); confirmed.TtlMs != nil {
		t.Errorf("the confirmed list lasts %d ms", confirmed.GetTtlMs())
	}
}

func TestListTools_StartsAgainIfCursorIsRejected(t *testing.T) {
	for _, version := range []string{modern, legacy} {
		for _, rejection := range []behaviour{rpcErrorWith(200, -32602), rpcErrorWith(200, -32603), rpcErrorWith(400, -32602)} {
			for rejections, wantsList := range map[int]bool{1: true, 2: true, 100: false} {
				p := newPeer(t, version)
				pages := byOffset(func(int) string { return "a b c" })
				p.handle("tools/list", func(w http.ResponseWriter, r *request) {
					if r.Params.Cursor != "" && rejections > 0 {
						rejections--
						rejection(w, r)
						return
					}
					pages(w, r)
				})
				l, err := connect(t, p).ListTools(t.Context(), "", "")
				if requests := len(p.seen("tools/list")); (names(l) == "a b c") != wantsList || requests > 7 {
					t.Errorf("%s: got %q and %v after %d requests", version, names(l), err, requests)
				}
			}
		}
	}
}

func TestListTools_IsRepeatedInNewSession(t *testing.T) {
	for name, gone := range map[string]behaviour{
		"200 and -32600": rpcErrorWith(200, -32600),
		"200 and -32000": rpcErrorWith(200, -32000),
		"200 and a text": raw(200, "application/json", `{"error":"unknown session"}`),
		"500":            raw(500, "text/plain", "no such session"),
	} {
		p := newPeer(t, legacy)
		s := connect(t, p)
		for losses := 1; losses <= 2; losses++ {
			lost := p.session()
			p.handle("tools/list", func(w http.ResponseWriter, r *request) {
				if r.Header.Get("Mcp-Session-Id") == lost {
					gone(w, r)
					return
				}
				p.standard(w, r)
			})
			l, err := s.ListTools(t.Context(), "", "")
			if opened := len(p.seen("initialize")); names(l) != "echo" || opened != losses+1 {
				t.Errorf("%s, loss %d: got %q and %v after %d sessions", name, losses, names(l), err, opened)
			}
		}
	}
}

func TestListTools_ThatAlwaysFailsDoesNotOpenASessionEachTime(t *testing.T) {
	p := newPeer(t, legacy)
	p.handle("tools/list", rpcErrorWith(200, -32600))
	s := connect(t, p)
	const listings = 10
	for range listings {
		if _, err := s.ListTools(t.Context(), "", ""); failure.KindOf(err) != failure.KindMcpProtocolError {
			t.Fatal(err)
		}
	}
	if opened := len(p.seen("initialize")); opened > listings/2 {
		t.Errorf("%d sessions were opened", opened)
	}
}

func TestListTools_BlamesRevisionOnlyIfOlderOneMayHelp(t *testing.T) {
	for name, test := range map[string]struct {
		version, known  string
		hasListed, want bool
	}{
		"the first listing":      {want: true},
		"a later listing":        {hasListed: true},
		"an older revision":      {version: legacy},
		"legacy_protocol is set": {known: legacy},
	} {
		nettest.Virtual(t, func(t testing.TB) {
			p := newPeer(t, cmp.Or(test.version, modern))
			o := options(t, p.URL)
			o.KnownVersion = test.known
			s, err := mcpwire.Connect(t.Context(), o, "")
			if err != nil {
				t.Fatal(err)
			}
			if test.hasListed {
				list(t, s, "")
			}
			p.handle("tools/list", hangs)
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			_, err = s.ListTools(ctx, "", "")
			cancel()
			s.Close()
			if failure.KindOf(err) != failure.KindDeadlineExceeded || errors.Is(err, toolcall.ErrRevisionMayHang) != test.want {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}

// The token expires at each of the requests that replace a lost session, and the caller then lists with a new token.
func TestListTools_ReplacesLostSessionAfterTokenHasExpired(t *testing.T) {
	for step, name := range []string{"the probe", "initialize", "the second probe"} {
		p := newPeer(t, legacy)
		s := connect(t, p, func(o *mcpwire.Options) {
			o.Granted = true
			o.Authorize = func(context.Context, string) (mcpwire.Token, error) {
				return mcpwire.Token{Value: secret.NewText("token"), Version: 1}, nil
			}
		})
		lost := p.session()
		var requests atomic.Int64
		respond := func(w http.ResponseWriter, r *request) {
			const firstProbe = 2
			switch {
			case requests.Add(1) == int64(firstProbe+step):
				challenge(w, r)
			case r.Header.Get("Mcp-Session-Id") == lost:
				rpcErrorWith(200, -32600)(w, r)
			default:
				p.standard(w, r)
			}
		}
		p.handle("tools/list", respond)
		p.handle("initialize", respond)
		if _, err := s.ListTools(t.Context(), "", ""); err == nil {
			t.Errorf("%s has not met the expired token", name)
		}
		if l, err := s.ListTools(t.Context(), "", ""); names(l) != "echo" {
			t.Errorf("after a 401 for %s: got %q and %v", name, names(l), err)
		}
	}
}

func TestListTools_KeepsListBrieflyIfItKeepsChanging(t *testing.T) {
	p := newPeer(t, modern)
	p.handle("tools/list", byOffset(func(n int) string { return fmt.Sprintf("a%d b c", n) }))
	if got := list(t, connect(t, p), ""); len(got.GetTools()) != 3 || got.GetTtlMs() != 5000 {
		t.Errorf("got %q for %d ms", names(got), got.GetTtlMs())
	}
}

func TestListTools_ReplacesSessionWhoseReplacementWasLostToo(t *testing.T) {
	p := newPeer(t, legacy)
	s := connect(t, p)
	p.handle("tools/list", rpcErrorWith(200, -32600))
	if _, err := s.ListTools(t.Context(), "", ""); err == nil {
		t.Fatal("the listing has succeeded in a lost session")
	}
	lost := p.session()
	p.handle("tools/list", func(w http.ResponseWriter, r *request) {
		if r.Header.Get("Mcp-Session-Id") == lost {
			rpcErrorWith(200, -32600)(w, r)
			return
		}
		p.standard(w, r)
	})
	if l, err := s.ListTools(t.Context(), "", ""); names(l) != "echo" {
		t.Errorf("got %q and %v", names(l), err)
	}
}
