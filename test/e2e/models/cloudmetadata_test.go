package models_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/vertex"
)

// The metadata service is a mock on loopback. Google's own client would follow its redirect.
func TestCloud_GoogleDefaultCredentialsUseEgress(t *testing.T) {
	var redirects atomic.Bool
	var requests atomic.Int32
	metadata := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch requests.Add(1); {
		case r.Header.Get("Metadata-Flavor") != "Google" || r.URL.Path != "/computeMetadata/v1/instance/service-accounts/default/token":
			t.Errorf("the metadata service received %s with %v", r.URL, r.Header)
		case redirects.Load():
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		default:
			_, _ = fmt.Fprintf(w, `{"access_token":%q,"expires_in":3600}`, cloudToken(1))
		}
	}))
	defer metadata.Close()
	t.Setenv("GCE_METADATA_HOST", metadata.Listener.Addr().String())
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", "")
	t.Setenv("HOME", t.TempDir())
	t.Setenv("APPDATA", t.TempDir())
	generate := func(issued int) error {
		c := cloudCases["vertex-gemini"]
		mock := newCloudMock(t, c.vendor, mcptest.NewModel(t, mcptest.Say("Done.")))
		if mock.locked(func() { mock.issued = issued }); issued == 0 {
			file := filepath.Join(t.TempDir(), "key.json")
			check(t, os.WriteFile(file, []byte(mock.identity()), 0o600))
			t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", file)
		}
		out, err := egress.New(egress.Options{RootCAs: c.options(mock).RootCAs})
		check(t, err)
		defer out.Close()
		port, err := psych.Endpoint{BaseURL: mock.URL + c.base, Auth: vertex.Identity(vertex.Options{})}.OpenAI()(out, nil)
		check(t, err)
		_, err = port.Generate(t.Context(), model.Request{Model: c.model, Attempts: 1, Messages: []model.Message{{Role: model.RoleUser, Text: "Hi"}}}, nil)
		return err
	}
	check(t, generate(1))
	redirects.Store(true)
	contains(t, fmt.Sprint(generate(1)), "no Google credentials", "attach a service account")
	check(t, generate(0)) // a file takes precedence
	if requests.Load() != 2 {
		t.Errorf("the metadata service received %d requests, want 2", requests.Load())
	}
}
