package httppool

import (
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// An explicit Connection header suppresses the Keep-Alive header.
const nodeServer = `
const server = require("node:http").createServer({ keepAliveTimeout: 5000 }, (request, response) => {
  if (request.url === "/no-hint") response.setHeader("Connection", "keep-alive");
  request.resume().on("end", () => response.end("ok"));
}).listen(0, "127.0.0.1", () => console.log("http://127.0.0.1:" + server.address().port));`

// Node.js closes an idle connection after five or six seconds, depending on its version. The
// pauses cover that period in steps of half a round trip.
func TestTransport_LosesNoRequestWhenNodeJSClosesIdleConnection(t *testing.T) {
	node := exec.CommandContext(t.Context(), testenv.Program(t, "node"), "-e", nodeServer)
	stdout, err := node.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Wait() })
	var address string
	if _, err := fmt.Fscan(stdout, &address); err != nil {
		t.Fatal(err)
	}
	relay := nettest.NewDelayRelay(t, address, 100*time.Millisecond)
	var clients sync.WaitGroup
	var lost atomic.Int64
	for _, path := range []string{"/hint", "/no-hint"} {
		for pause := 4700 * time.Millisecond; pause < 6200*time.Millisecond; pause += 50 * time.Millisecond {
			callTwice := func(transport http.RoundTripper) error {
				defer (&http.Client{Transport: transport}).CloseIdleConnections()
				if err := post(transport, relay.URL+path); err != nil {
					return err
				}
				time.Sleep(pause)
				return post(transport, relay.URL+path)
			}
			clients.Go(func() {
				if err := callTwice(New(&http.Transport{DialContext: new(net.Dialer).DialContext, IdleConnTimeout: time.Minute})); err != nil {
					t.Errorf("%s after %v: %v", path, pause, err)
				}
			})
			clients.Go(func() {
				if callTwice(&http.Transport{}) != nil {
					lost.Add(1)
				}
			})
		}
	}
	clients.Wait()
	t.Logf("plain net/http lost %d calls", lost.Load())
}
