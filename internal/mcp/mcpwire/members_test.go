package mcpwire

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

func TestEachMember_LimitsDepth(t *testing.T) {
	for depth, fits := range map[int]bool{rawjson.DepthLimit - 1: true, rawjson.DepthLimit: true, rawjson.DepthLimit + 1: false, 1_000_000: false} {
		text := []byte(`{"a":` + strings.Repeat("[", depth) + strings.Repeat("]", depth) + `}`)
		if err := rawjson.EachMember(text, func(_, _ []byte) {}); (err == nil) != fits {
			t.Errorf("%d levels: %v", depth, err)
		}
	}
}

func TestEachMember_VisitsTopLevelMembers(t *testing.T) {
	var got []string
	err := rawjson.EachMember([]byte(` {"a" : "x\"}" , "\u0062":{"a":[1,{}]},"c":-1.5e+3,"a":null } `), func(name, value []byte) {
		got = append(got, string(name)+"="+string(value))
	})
	if want := `a="x\"}" b={"a":[1,{}]} c=-1.5e+3 a=null`; err != nil || strings.Join(got, " ") != want {
		t.Errorf("%q, %v", got, err)
	}
	for _, broken := range []string{``, `{`, `{"a"}`, `{"a":}`, `{"a":1,}`, `{"a":1}x`, `{"a":1 "b":2}`, `[1]`, `{"a":"x}`, `{"a":"x\"}`, `{"a":[}`, `{a:1}`, `{"a":{}`} {
		if err := rawjson.EachMember([]byte(broken), func(_, _ []byte) {}); err == nil {
			t.Errorf("%s was accepted", broken)
		}
	}
	// A number at the end of truncated text may be incomplete, so it is not reported.
	if err := rawjson.EachMember([]byte(`{"a":1,"id":12`), func(name, _ []byte) {
		if string(name) == "id" {
			t.Error("a possibly truncated number was reported")
		}
	}); err == nil {
		t.Error("truncated text was accepted")
	}
}

// On valid JSON, EachMember agrees with encoding/json. On other input it does not panic.
func FuzzMembers(f *testing.F) {
	for _, seed := range []string{`{"a":1}`, `{"a\n":["\\",{}],"b":"\""}`, `{"x":{"y":[null,true]}}`, `{"a":"b`, `[]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		split := make(map[string]json.RawMessage)
		err := rawjson.EachMember(text, func(name, value []byte) {
			split[rawjson.ValidText(name)] = bytes.Clone(value)
		})
		if !json.Valid(text) {
			return
		}
		var want map[string]json.RawMessage
		if json.Unmarshal(text, &want) != nil || want == nil {
			if err == nil {
				t.Fatalf("%q is no object", text)
			}
			return
		}
		if err != nil {
			if err == rawjson.ErrTooDeep {
				return
			}
			t.Fatal(err)
		}
		for name, value := range want {
			if got := split[name]; !bytes.Equal(bytes.TrimSpace(got), bytes.TrimSpace(value)) {
				t.Fatalf("%q is %q, want %q", name, got, value)
			}
		}
	})
}

// Any response yields a reply, a fault or neither.
func FuzzInbound(f *testing.F) {
	for _, seed := range []string{
		`{"jsonrpc":"2.0","id":1,"result":{}}`, `[{"id":"1","error":{"code":-1,"message":"x"}}]`,
		`{"method":"ping","id":[]}`, `{"error":"x"}`, `{"id":1e400,"result":null}`,
	} {
		f.Add([]byte(seed))
	}
	w := &wire{}
	f.Fuzz(func(t *testing.T, text []byte) {
		x := &httpExchange{wire: w}
		found, err := x.findReply(text, 1, func(m *inbound) {
			if body := defaultResponse(m); m.isRequest() && body != nil && !json.Valid(body) {
				t.Fatalf("our answer is not JSON: %s", body)
			}
		})
		if found.reply != nil && (found.fault != nil || len(found.reply.Result) == 0) {
			t.Fatalf("%+v, %v", found, err)
		}
	})
}

// Any result yields text or a fault.
func FuzzResult(f *testing.F) {
	for _, seed := range []string{
		`{"content":[{"type":"text","text":"a"}],"structuredContent":0}`, `{"content":{"type":"resource","resource":{"blob":"AAAA"}}}`,
		`{"isError":true}`, `{"resultType":"input_required","inputRequests":{"a":null}}`, `{"content":[null,5,"x"]}`,
	} {
		f.Add([]byte(seed))
	}
	s := &Session{options: &Options{}, modern: true}
	f.Fuzz(func(t *testing.T, raw []byte) {
		result, err := s.readResult(t.Context(), nil, raw, false)
		if (result == nil) == (err == nil) {
			t.Fatalf("%v, %v", result, err)
		}
		if err != nil && (len(err.Error()) > 8*maxExcerpt || strings.ContainsAny(err.Error(), "\r\n")) {
			t.Fatalf("an error of %d bytes: %.200q", len(err.Error()), err)
		}
		if err != nil {
			if _, ok := errors.AsType[*Fault](err); !ok {
				t.Fatalf("%T", err)
			}
		}
		if result != nil && result.GetIsError() && result.GetText() == "" {
			t.Fatal("an error without text")
		}
		if result != nil && len(result.GetStructured()) > 0 && !json.Valid(result.GetStructured()) {
			t.Fatalf("structured %q", result.GetStructured())
		}
	})
}

// Every tool that is accepted has a class and a JSON object as its schema.
func FuzzTools(f *testing.F) {
	for _, seed := range []string{
		`[{"name":"a","inputSchema":{"type":"object"}}]`, `[null,{"name":5}]`,
		`[{"name":"a","inputSchema":{"properties":{"b":{"type":"string","x-mcp-header":"B"}}}}]`,
	} {
		f.Add([]byte(seed))
	}
	s := &Session{options: &Options{Logger: zapNop()}, modern: true}
	f.Fuzz(func(t *testing.T, page []byte) {
		tools, fault := s.readTools(&listing{digest: newListing().digest, pages: [][]byte{page}})
		if fault != nil {
			return
		}
		for _, tool := range tools.tools {
			if !rawjson.IsObject(tool.GetInputSchema()) || tool.GetClass() == "" {
				t.Fatalf("%v", tool)
			}
		}
	})
}

func TestEachLastMember_ReadsTrailingMembersOfTruncatedObject(t *testing.T) {
	for end, want := range map[string]string{
		`xx"},"jsonrpc":"2.0","id":5}`:            `id=5 jsonrpc="2.0"`,
		`xx" } , "jsonrpc" : "2.0" , "id" : 5 } `: `id=5 jsonrpc="2.0"`,
		`xx]},"id":"a\\\"b","jsonrpc":"2.0"}`:     `jsonrpc="2.0" id="a\\\"b"`,
		`xx,\"id\":5"}`:                           ``,
		`xx,\"id\":\"5\""}`:                       ``,
		`{"id":5}}`:                               ``,
		`"x":[1],"id":5}`:                         `id=5`,
		`23}`:                                     ``,
		`d":23}`:                                  ``,
		`"id":23`:                                 ``,
		`}`:                                       ``,
		``:                                        ``,
	} {
		var got []string
		rawjson.EachLastMember([]byte(end), func(name, value []byte) { got = append(got, string(name)+"="+string(value)) })
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %q", end, got)
		}
	}
}
