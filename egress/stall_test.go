package egress_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/egress"
)

// One tenant leaves responses unread, which fills their flow-control windows and eventually uses all of the
// connection's streams. Another tenant's requests must still succeed.
func TestClient_StalledHTTP2StreamsDoNotBlockOthers(t *testing.T) {
	const maxStreams, streamWindow = 2, 4 << 20
	filled := make(chan struct{}, maxStreams)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Write([]byte(r.Proto))
		if r.URL.Path == "/stall" {
			w.Write(make([]byte, streamWindow-len(r.Proto)))
			http.NewResponseController(w).Flush()
			filled <- struct{}{}
			<-r.Context().Done()
		}
	}))
	server.EnableHTTP2, server.Config.HTTP2 = true, &http.HTTP2Config{MaxConcurrentStreams: maxStreams}
	server.StartTLS()
	t.Cleanup(server.Close)
	t.Cleanup(server.CloseClientConnections)
	out := open(t, egress.Options{Policy: loopback, RootCAs: authorityOf(server)})
	stalling, other := out.Client("acme"), out.Client("globex")
	stalling.Timeout, other.Timeout = 2*time.Minute, time.Minute
	for i := range maxStreams {
		response, err := stalling.Get(server.URL + "/stall")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { response.Body.Close() })
		<-filled
		if got, err := read(other.Post(server.URL, "text/plain", strings.NewReader("call"))); got != "HTTP/2.0" {
			t.Fatalf("beside %d stalled streams: got %q, %v", i+1, got, err)
		}
	}
}
