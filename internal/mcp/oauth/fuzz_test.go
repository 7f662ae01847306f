package oauth

import (
	"net/url"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// For any header, the parsed challenges are limited in size and their values are safe to use.
func FuzzChallenge(f *testing.F) {
	for _, seed := range []string{
		`Bearer resource_metadata="https://a/b", scope="read write", error=insufficient_scope`,
		`Basic realm="x, Bearer y", bearer ERROR="a\"b"`, `Bearer`, `Bearer abc==, Basic`, `Bearer scope=read write, x`, `=,=`, `"`, "Bearer a=\"\\",
		strings.Repeat("Bearer a=b,", 100), "Bearer scope=\"\x00\xff\"", `Negotiate YWJj, Bearer error="invalid_token"`,
	} {
		f.Add(seed, seed)
	}
	f.Fuzz(func(t *testing.T, first, second string) {
		fields := []string{first, second}
		all := ParseChallenges(fields)
		if len(all) > maxChallenges {
			t.Fatalf("%d challenges", len(all))
		}
		for _, one := range all {
			if one.Scheme == "" || one.Scheme != strings.ToLower(one.Scheme) || len(one.Params) > maxParams {
				t.Fatalf("%+v", one)
			}
			for name := range one.Params {
				if name == "" || name != strings.ToLower(name) {
					t.Fatalf("the parameter %q", name)
				}
			}
		}
		bearer, found := Bearer(fields)
		if found && bearer.Scheme != "bearer" {
			t.Fatalf("%+v", bearer)
		}
		bearer = TokenChallenge(fields)
		for _, scope := range bearer.Scopes() {
			if scope == "" || strings.ContainsFunc(scope, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == '\\' }) {
				t.Fatalf("the scope %q", scope)
			}
		}
		if code := bearer.Error(); len(code) > maxCode || strings.ContainsFunc(code, func(r rune) bool { return r <= ' ' || r > '~' }) {
			t.Fatalf("the error %q", code)
		}
	})
}

// Any callback yields a code or a printable error. The error quotes the callback only if state and iss are
// valid.
func FuzzCallback(f *testing.F) {
	for _, seed := range []string{
		"state=s&code=c&iss=https://as", "state=s&error=access_denied&error_description=no&iss=https://as", "state=x&error=planted", "code=c",
		"state=s&state=s&code=c", "state=s&iss=https://as/&error_description=planted&error=planted", "state=s&code=%00&iss=https://as",
	} {
		f.Add(seed, true)
		f.Add(seed, false)
	}
	f.Fuzz(func(t *testing.T, query string, advertised bool) {
		callback, _ := url.ParseQuery(query)
		server := Server{Issuer: "https://as", IssInResponse: advertised}
		code, err := ReadCallback(server, "s", callback)
		ours := len(callback["state"]) == 1 && callback.Get("state") == "s"
		from := !callback.Has("iss") && !advertised || len(callback["iss"]) == 1 && callback.Get("iss") == server.Issuer
		switch {
		case err == nil && (!ours || !from || code == "" || callback.Has("error") || code != callback.Get("code")):
			t.Fatalf("%q is accepted, with the code %q", query, code)
		case err != nil && code != "":
			t.Fatalf("%q is a code and an error", query)
		case err != nil && !(ours && from):
			for _, words := range []string{callback.Get("error"), callback.Get("error_description")} {
				if len(words) > 20 && strings.Contains(err.Error(), words) {
					t.Fatalf("the error for %q quotes an untrusted callback: %v", query, err)
				}
			}
		}
		if err != nil {
			checkPrintable(t, err)
		}
	})
}

// Any response yields a token that is valid in an HTTP header, or a printable error.
func FuzzTokenResponse(f *testing.F) {
	for _, seed := range []string{
		`{"access_token":"a","token_type":"Bearer","expires_in":3600,"refresh_token":"r","scope":"read write"}`,
		`{"access_token":"a","token_type":"mac"}`, `{"access_token":"a b"}`, `{"access_token":"a","expires_in":"17.5"}`, `{"access_token":"a","expires_in":1e400}`,
		`{"error":"invalid_grant","error_description":"gone: "}`, `<html>`, `[]`, ``, `{"access_token":null}`, `{"access_token":"a","scope":["read",1]}`,
	} {
		f.Add([]byte(seed), 200)
		f.Add([]byte(seed), 400)
	}
	f.Fuzz(func(t *testing.T, body []byte, status int) {
		token, err := refreshAgainst(t, status, "application/json", string(body))
		if err != nil {
			checkPrintable(t, err)
			return
		}
		if access := token.Access.Reveal(); access == "" || strings.ContainsFunc(access, func(r rune) bool { return r <= ' ' || r > '~' }) || token.ExpiresIn < 0 {
			t.Fatalf("%q is a token", body)
		}
	})
}

// FuzzMetadata parses resource metadata and selects an authorization server from it.
func FuzzMetadata(f *testing.F) {
	for _, seed := range []string{
		`{"resource":"https://rs/mcp","authorization_servers":["https://as"],"scopes_supported":["read"]}`,
		`{"resource":"https://rs","authorization_servers":"https://as"}`, `{"resource":["https://rs/mcp"]}`, `{`, `null`, `{"resource":"https://rs/mcp/"}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		got := reply{status: 200, body: body}
		candidate := resourceCandidate{url: "https://rs" + resourceWellKnown + "/mcp"}
		resource, err := readResource(got, candidate, "https://rs/mcp")
		if err != nil {
			checkPrintable(t, err)
			return
		}
		if !sameResource(resource.Resource, "https://rs/mcp") {
			t.Fatalf("%q is about %q", body, resource.Resource)
		}
		if issuer, err := PickServer(resource, ""); err == nil {
			if parsed, err := url.Parse(issuer); err != nil || parsed.Host == "" {
				t.Fatalf("%q names %q", body, issuer)
			}
		} else {
			checkPrintable(t, err)
		}
	})
}

// checkPrintable requires an error message to be one printable line of limited length that does not end in a
// colon.
func checkPrintable(t *testing.T, err error) {
	t.Helper()
	text := err.Error()
	if text == "" || len(text) > 8<<10 || !utf8.ValidString(text) || strings.HasSuffix(strings.TrimSpace(text), ":") ||
		strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		t.Fatalf("unprintable error: %q", text)
	}
}
