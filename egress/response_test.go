package egress_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
)

const sizeLimit = 64 << 10

// sizedBody serves a body of the requested size: with a Content-Length, gzipped or chunked.
func sizedBody(w http.ResponseWriter, r *http.Request) {
	size, _ := strconv.Atoi(r.URL.Query().Get("size"))
	status, _ := strconv.Atoi(r.URL.Query().Get("status"))
	body := bytes.Repeat([]byte("x"), size)
	if kind := r.URL.Query().Get("type"); kind != "" {
		w.Header().Set("Content-Type", kind)
	}
	switch r.URL.Path {
	case "/length":
		w.Header().Set("Content-Length", strconv.Itoa(size))
		w.WriteHeader(max(status, 200))
		_, _ = w.Write(body)
	case "/gzip":
		w.Header().Set("Content-Encoding", "gzip")
		w.WriteHeader(max(status, 200))
		zipper := gzip.NewWriter(w)
		_, _ = zipper.Write(body)
		_ = zipper.Close()
	default:
		w.WriteHeader(max(status, 200))
		_ = http.NewResponseController(w).Flush()
		_, _ = w.Write(body)
	}
}

// expectTooLarge checks that err is a McpResponseTooLarge that names the limit.
func expectTooLarge(t *testing.T, err error, allowed int) {
	t.Helper()
	large, ok := errors.AsType[*failure.McpResponseTooLarge](err)
	if !ok || !strings.Contains(large.Error(), "more than the "+strconv.Itoa(allowed)+" bytes allowed") {
		t.Fatalf("not too large for %d: %v", allowed, err)
	}
}

func TestResponse_ReadUpToLimit(t *testing.T) {
	cleartext := serve(t, sizedBody)
	secure := secureServer(t, sizedBody)
	out := open(t, egress.Options{Policy: loopback, MaxResponseBytes: sizeLimit, RootCAs: authorityOf(secure)})
	for _, origin := range []string{cleartext.URL, secure.URL} {
		for _, path := range []string{"/length", "/chunked", "/gzip"} {
			for _, status := range []string{"200", "401", "500"} {
				t.Run(origin[:5]+path+status, func(t *testing.T) {
					target := origin + path + "?status=" + status + "&size="
					body, err := get(t, out.Client("acme"), target+strconv.Itoa(sizeLimit))
					if err != nil || len(body) != sizeLimit {
						t.Fatalf("exactly the limit: %d bytes, %v", len(body), err)
					}
					body, err = get(t, out.Client("acme"), target+strconv.Itoa(sizeLimit+1))
					expectTooLarge(t, err, sizeLimit)
					if len(body) > sizeLimit {
						t.Fatalf("%d bytes were read", len(body))
					}
				})
			}
		}
	}
}

// The status and headers are available even if the body is too large, so a 401 keeps its challenge.
func TestResponse_OversizeKeepsStatus(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("WWW-Authenticate", "Bearer")
		w.Header().Set("Content-Length", strconv.Itoa(1<<40))
		w.WriteHeader(http.StatusUnauthorized)
	})
	out := open(t, egress.Options{Policy: loopback, MaxResponseBytes: sizeLimit})
	response, err := out.Client("").Get(server.URL)
	if err != nil || response.StatusCode != http.StatusUnauthorized || response.Header.Get("WWW-Authenticate") != "Bearer" {
		t.Fatal(response, err)
	}
	for range 2 { // the error is sticky
		n, err := response.Body.Read(make([]byte, 10))
		expectTooLarge(t, err, sizeLimit)
		if n != 0 {
			t.Fatalf("%d bytes were read", n)
		}
	}
	if err := response.Body.Close(); err != nil {
		t.Fatal(err)
	}
}

// An endless response is aborted, which the server notices.
func TestResponse_OversizeIsAborted(t *testing.T) {
	ended := make(chan struct{}, 1)
	endless := func(w http.ResponseWriter, _ *http.Request) {
		piece := bytes.Repeat([]byte("x"), 32<<10)
		for {
			if _, err := w.Write(piece); err != nil {
				break
			}
		}
		ended <- struct{}{}
	}
	cleartext, secure := serve(t, endless), secureServer(t, endless)
	out := open(t, egress.Options{Policy: loopback, MaxResponseBytes: sizeLimit, RootCAs: authorityOf(secure)})
	for _, origin := range []string{cleartext.URL, secure.URL} {
		response, err := out.Client("").Get(origin)
		if err != nil {
			t.Fatal(err)
		}
		_, err = io.Copy(io.Discard, response.Body)
		expectTooLarge(t, err, sizeLimit)
		<-ended // before the caller closes the body
		_ = response.Body.Close()
	}
}

func TestResponse_CountedAfterDecompression(t *testing.T) {
	var bomb bytes.Buffer
	zipper := gzip.NewWriter(&bomb)
	zeros := make([]byte, 1<<20)
	for range 2 {
		if _, err := zipper.Write(zeros); err != nil {
			t.Fatal(err)
		}
	}
	if err := zipper.Close(); err != nil {
		t.Fatal(err)
	}
	server := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(bomb.Bytes())
	})
	out := open(t, egress.Options{Policy: loopback, MaxResponseBytes: sizeLimit})
	if bomb.Len() > sizeLimit {
		t.Fatal("the compressed body already exceeds the limit")
	}
	body, err := get(t, out.Client(""), server.URL)
	expectTooLarge(t, err, sizeLimit)
	if len(body) > sizeLimit {
		t.Fatalf("%d bytes were read", len(body))
	}
}

func TestResponse_RejectsUnrequestedEncoding(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Content-Encoding"] = r.URL.Query()["coding"]
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, "text")
	})
	out := open(t, egress.Options{Policy: loopback})
	for _, query := range []string{"coding=br", "coding=deflate", "coding=br&coding=gzip", "coding=gzip,+gzip"} {
		response, err := out.Client("").Get(server.URL + "?" + query)
		if err != nil || response.StatusCode != http.StatusUnauthorized {
			t.Fatal(query, err)
		}
		_, err = read(response, nil)
		if _, ok := errors.AsType[*failure.McpProtocolError](err); !ok {
			t.Errorf("%s: %v", query, err)
		}
	}
	if body, err := get(t, out.Client(""), server.URL+"?coding=identity"); err != nil || body != "text" {
		t.Error(body, err)
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"?coding=gzip", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept-Encoding", "gzip") // the decompressed size would not be counted
	_, err = read(out.Client("").Do(request))
	if _, ok := errors.AsType[*failure.McpProtocolError](err); !ok {
		t.Error(err)
	}
}

func TestResponse_HEADIsNotLimited(t *testing.T) {
	secure := secureServer(t, sizedBody)
	cleartext := serve(t, sizedBody)
	out := open(t, egress.Options{Policy: loopback, MaxResponseBytes: sizeLimit, RootCAs: authorityOf(secure)})
	for _, origin := range []string{cleartext.URL, secure.URL} {
		response, err := out.Client("").Head(origin + "/length?size=" + strconv.Itoa(2*sizeLimit))
		if err != nil || response.ContentLength != 2*sizeLimit {
			t.Fatal(response, err)
		}
		if _, err := read(response, nil); err != nil {
			t.Fatal(err)
		}
	}
}

func TestResponse_EventStreamLimits(t *testing.T) {
	const events = "text/event-stream"
	server := serve(t, sizedBody)
	out := open(t, egress.Options{Policy: loopback, MaxResponseBytes: sizeLimit})
	model, err := out.ModelClient(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		client       *http.Client
		accept, kind string
		status       int
		allowed      int
	}{
		"asked for":                     {out.Client(""), "application/json, " + events, events, 200, 0},
		"asked for, with a parameter":   {out.Client(""), events, "Text/Event-Stream; charset=utf-8", 200, 0},
		"not asked for":                 {out.Client(""), "application/json", events, 200, sizeLimit},
		"asked for anything":            {out.Client(""), "*/*", events, 200, sizeLimit},
		"asked for, and something else": {out.Client(""), events, "application/json", 200, sizeLimit},
		"asked for, error status":       {out.Client(""), events, events, 500, sizeLimit},
		"a model's":                     {model, "application/json", events, 200, 8 * sizeLimit},
		"a model's, error status":       {model, events, events, 429, sizeLimit},
		"a model's, not a stream":       {model, events, "application/json", 200, sizeLimit},
	} {
		t.Run(name, func(t *testing.T) {
			ask := func(size int) (string, error) {
				request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/chunked?type="+
					url.QueryEscape(test.kind)+"&status="+strconv.Itoa(test.status)+"&size="+strconv.Itoa(size), nil)
				if err != nil {
					t.Fatal(err)
				}
				request.Header.Set("Accept", test.accept)
				return read(test.client.Do(request))
			}
			if test.allowed == 0 {
				if body, err := ask(20 * sizeLimit); err != nil || len(body) != 20*sizeLimit {
					t.Fatalf("%d bytes, %v", len(body), err)
				}
				return
			}
			if body, err := ask(test.allowed); err != nil || len(body) != test.allowed {
				t.Fatalf("%d bytes, %v", len(body), err)
			}
			_, err := ask(test.allowed + 1)
			expectTooLarge(t, err, test.allowed)
		})
	}
}

func TestSetMaxResponseBytes(t *testing.T) {
	server := serve(t, sizedBody)
	out := open(t, egress.Options{Policy: loopback})
	client := out.Client("")
	if out.MaxResponseBytes() != egress.DefaultCeiling {
		t.Fatal(out.MaxResponseBytes())
	}
	target := server.URL + "/chunked?size=2048"
	if _, err := get(t, client, target); err != nil {
		t.Fatal(err)
	}
	if err := out.SetMaxResponseBytes(egress.MinCeiling); err != nil {
		t.Fatal(err)
	}
	_, err := get(t, client, target)
	expectTooLarge(t, err, egress.MinCeiling)
	for _, limit := range []int64{0, -1, egress.MinCeiling - 1, egress.MaxCeiling + 1} {
		if _, ok := errors.AsType[*failure.SpecInvalid](out.SetMaxResponseBytes(limit)); !ok || out.MaxResponseBytes() != egress.MinCeiling {
			t.Errorf("%d was accepted", limit)
		}
	}
	if err := out.SetMaxResponseBytes(egress.MaxCeiling); err != nil {
		t.Fatal(err)
	}
	if _, err := get(t, client, target); err != nil {
		t.Fatal(err)
	}
}

func TestResponse_LimitsHeaderSize(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Mcp-Session-Id", strings.Repeat("x", 1<<20))
	})
	out := open(t, egress.Options{Policy: loopback})
	if _, err := get(t, out.Client(""), server.URL); err == nil {
		t.Fatal("a header of 1 MiB was accepted")
	}
}
