package console_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/console"
)

func fetch(pages http.Handler, name, encodings string) *httptest.ResponseRecorder {
	request := httptest.NewRequest(http.MethodGet, console.Path+name, nil)
	request.Header.Set("Accept-Encoding", encodings)
	response := httptest.NewRecorder()
	pages.ServeHTTP(response, request)
	return response
}

func entryPoint(t *testing.T, pages http.Handler) string {
	index := fetch(pages, "", "")
	found := regexp.MustCompile(`src="(assets-\w+/main.js)"`).FindStringSubmatch(index.Body.String())
	if found == nil || index.Header().Get("Cache-Control") != "no-store" {
		t.Fatalf("the page has %v and the body\n%s", index.Header(), index.Body)
	}
	return found[1]
}

func TestAssets_AreCompressedAndCached(t *testing.T) {
	t.Parallel()
	pages := console.Pages()
	script := entryPoint(t, pages)
	plain := fetch(pages, script, "br, gzip;q=0")
	compressed := fetch(pages, script, "br, gzip")
	reader, err := gzip.NewReader(compressed.Body)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(reader); err != nil || string(text) != plain.Body.String() || !strings.Contains(string(text), "$modules") {
		t.Errorf("the compressed script is %q, %v", text, err)
	}
	if header := compressed.Header(); !strings.Contains(header.Get("Cache-Control"), "immutable") || header.Get("Vary") != "Accept-Encoding" {
		t.Errorf("the script has the headers %v", header)
	}
	if old := fetch(pages, "main.js", ""); old.Code != http.StatusOK || old.Header().Get("Cache-Control") != "no-store" {
		t.Errorf("the script's URL without a digest gives %d with %v", old.Code, old.Header())
	}
}

// During a rolling upgrade, a browser may get the page from one release and request a script from the other.
func TestAssets_OfOtherContentAreNeitherServedNorCached(t *testing.T) {
	t.Parallel()
	other, err := console.PagesWithSSO(console.SSO{Issuer: "https://id.example.com", ClientID: "console"})
	if err != nil {
		t.Fatal(err)
	}
	response := fetch(console.Pages(), entryPoint(t, other), "gzip")
	if response.Code != http.StatusNotFound || response.Header().Get("Cache-Control") != "no-store" {
		t.Errorf("got %d with %v", response.Code, response.Header())
	}
}
