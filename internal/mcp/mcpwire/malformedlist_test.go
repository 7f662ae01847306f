package mcpwire_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
)

const (
	pageA = `[{"name":"a",` + object + `}]`
	pageB = `[{"name":"b",` + object + `}]`
)

func TestListTools_RejectsMalformedListThatWouldRemoveTools(t *testing.T) {
	for name, malformed := range map[string]behaviour{
		"null":          lists("", "null"),
		"absent":        func(w http.ResponseWriter, r *request) { respond(w, r, `{}`) },
		"a null page":   lists("", pageA, "null"),
		"no valid tool": lists("", `[null,{"name":"a"}]`),
		"an object":     lists("", `{}`),
	} {
		p := newPeer(t, modern)
		p.handle("tools/list", lists("", pageA, pageB))
		s := connect(t, p)
		etag := list(t, s, "").GetEtag()
		p.handle("tools/list", malformed)
		for range 2 {
			if _, err := s.ListTools(t.Context(), "", etag); failure.KindOf(err) != failure.KindMcpProtocolError || !errors.Is(err, toolcall.ErrMalformedList) {
				t.Errorf("%s: got %v", name, err)
			}
		}
		if _, err := connect(t, p).ListTools(t.Context(), "", etag); !errors.Is(err, toolcall.ErrMalformedList) {
			t.Errorf("%s, in a new session: got %v", name, err)
		}
		p.handle("tools/list", lists("", `[]`))
		if got := list(t, s, etag); got.GetUnchanged() || len(got.GetTools()) != 0 {
			t.Errorf("%s: an empty list became %v", name, got)
		}
	}
}

func TestListTools_FollowsServerThatEncodesEmptyPagesAsNull(t *testing.T) {
	p := newPeer(t, modern)
	s, etag := connect(t, p), ""
	for _, step := range []struct {
		pages []string
		want  string
	}{{[]string{"null"}, ""}, {[]string{"null"}, ""}, {[]string{pageA, "null"}, "a"}, {[]string{pageB, "null"}, "b"}} {
		p.handle("tools/list", lists("", step.pages...))
		got := list(t, s, etag)
		if etag = got.GetEtag(); names(got) != step.want {
			t.Errorf("%v: got %q", step.pages, names(got))
		}
	}
}

func TestListTools_AcceptsNullPageThatLosesNoTool(t *testing.T) {
	p := newPeer(t, modern)
	p.handle("tools/list", lists("", pageA))
	s := connect(t, p)
	etag := list(t, s, "").GetEtag()
	p.handle("tools/list", lists("", pageA, pageB, "null"))
	restarted := connect(t, p)
	if _, err := restarted.ListTools(t.Context(), "", etag); !errors.Is(err, toolcall.ErrMalformedList) {
		t.Errorf("a new session's first listing gave %v", err)
	}
	for name, session := range map[string]*mcpwire.Session{"the same session": s, "a new session": restarted} {
		if got := list(t, session, etag); len(got.GetTools()) != 2 {
			t.Errorf("%s: got %q", name, names(got))
		}
	}
}
