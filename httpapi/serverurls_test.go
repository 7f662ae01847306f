package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestServerURLs_AreMaskedForCallersWhoMayNotReadTheSpec(t *testing.T) {
	t.Parallel()
	const key, otherKey, ownKey = "k3y-0f-the-0perat0r", "an0ther-k3y-0f-theirs", "k3y-0f-the-tenant-itself"
	var origin string
	s := newFixture(t, withDeciders, func(o *httpapi.Options) {
		origin = strings.TrimSuffix(o.Specs()["support"].Spec().MCPServers[0].URL, "/mcp")
		version, err := spec.New(spec.Spec{Name: "hosted", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{
			{Name: "a", URL: origin + "/s/" + key + "/mcp"}, {Name: "b", URL: origin + "/s/" + otherKey + "/mcp"},
		}})
		if err != nil {
			t.Fatal(err)
		}
		o.Specs = func() map[string]spec.Version { return map[string]spec.Version{"hosted": version} }
	})
	own := object{"name": "own", "model": object{"model": "m"}, "mcp_servers": []object{{"name": "c", "url": origin + "/" + ownKey}}}
	if got := s.do("admin", "PUT", "/v1/specs/own", own); got.status != http.StatusCreated {
		t.Fatalf("%d %s", got.status, got.Raw)
	}
	for who, readable := range map[string]string{"ann": "", "cho": "", "admin": ownKey, "mighty": key + ownKey} {
		s.do(who, "GET", "/v1/specs/hosted/tools", nil)
		s.do(who, "GET", "/v1/specs/own/tools", nil)
		specs := s.do(who, "GET", "/v1/specs", nil)
		connections := s.do(who, "GET", "/v1/connections", nil)
		probes := s.do(who, "POST", "/v1/specs/hosted/servers/a/probe", nil).Raw + s.do(who, "POST", "/v1/specs/own/servers/c/probe", nil).Raw
		for _, body := range []string{specs.Raw, connections.Raw, probes} {
			for _, one := range []string{key, ownKey} {
				if strings.Contains(body, one) != strings.Contains(readable, one) {
					t.Errorf("%s may read %q, but gets %s", who, readable, body)
				}
			}
		}
		servers := specs.Get(`specs.#(name=="hosted").servers`)
		id := servers.Get("0.server_id").Str
		if id == servers.Get("1.server_id").Str || connections.Get(`connections.#(server_id=="`+id+`").server`).Str != "a" {
			t.Errorf("%s cannot match %s with %s", who, servers.Raw, connections.Raw)
		}
		if url := servers.Get("0.url").Str; readable == "" && url != origin+"/s/…/mcp" {
			t.Errorf("%s gets the URL %s", who, url)
		}
	}
}

func TestRecords_WithholdTheSettingsThatWereSent(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withModel(t, "{model: m, temperature: 0.123, top_p: 0.456}"))
	s.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if gjson.GetBytes(request.Body, "top_p").Exists() {
			return mcptest.ModelFailure(http.StatusBadRequest, "Unsupported parameter: 'top_p' is not supported with this model.")
		}
		return mcptest.Say("Hi.")
	})
	path := s.do("ann", "POST", "/v1/runs", object{"spec": "extra", "input": "hi", "wait": true}).header.Get("Location")
	for who, want := range map[string]bool{"ann": false, "cho": false, "root": true} {
		for _, route := range []string{"/records", "/events"} {
			if got := s.rawResponse(who, "GET", s.url+path+route, nil); strings.Contains(got, `"temperature":0.123`) != want {
				t.Errorf("%s gets %s", who, got)
			}
		}
	}
}

func TestServerURLs_AreMaskedInTheErrorsOfOAuthPeersAndWebFrameworks(t *testing.T) {
	t.Parallel()
	const key = "k3y-0f-the-0perat0r"
	hosted := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasPrefix(r.URL.Path, "/oauth/"):
			w.Header().Set("WWW-Authenticate", "Bearer")
			w.WriteHeader(http.StatusUnauthorized)
		case strings.Contains(r.URL.Path, "oauth-protected-resource"):
			w.WriteHeader(http.StatusForbidden)
		default:
			http.Error(w, "Route "+r.URL.Path+" not found", http.StatusNotFound)
		}
	}))
	t.Cleanup(hosted.Close)
	oauth := &spec.OAuth{Grant: spec.GrantClientCredentials}
	for want, definition := range map[string]spec.Spec{
		"oauth-protected-resource/oauth/… returned 403": {MCPServers: []spec.Server{{Name: "a", URL: hosted.URL + "/oauth/" + key, OAuth: oauth}}},
		"Route /plain/[redacted] not found":             {MCPServers: []spec.Server{{Name: "a", URL: hosted.URL + "/plain/" + key, Optional: true}}},
		"agent card, /peer/…/":                          {Peers: []spec.Peer{{Name: "a", URL: hosted.URL + "/peer/" + key, Optional: true}}},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			definition.Name = "hosted"
			definition.Model = spec.Model{Model: "m"}
			version, err := spec.New(definition)
			if err != nil {
				t.Fatal(err)
			}
			s := newFixture(t, func(o *httpapi.Options) {
				o.Specs = func() map[string]spec.Version { return map[string]spec.Version{"hosted": version} }
			})
			if got := s.do("ann", "GET", "/v1/specs/hosted/tools", nil).Raw; strings.Contains(got, key) || !strings.Contains(got, want) {
				t.Errorf("got %s, want no key", got)
			}
		})
	}
}
