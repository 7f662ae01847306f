package mcpwire_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/mcpwire"
)

type slowProcess struct{ net.Conn }

func (slowProcess) Secrets() []string        { return nil }
func (slowProcess) Retired() <-chan struct{} { return nil }
func (p slowProcess) Stop(bool) string       { _ = p.Close(); return "" }

// startSlowly returns a process that supports both protocol generations, and responds only after a delay.
func startSlowly(delay time.Duration) mcpwire.Process {
	client, server := net.Pipe()
	lines := make(chan string, 16)
	go func() {
		defer close(lines)
		for scanner := bufio.NewScanner(server); scanner.Scan(); {
			lines <- scanner.Text()
		}
	}()
	go func() {
		time.Sleep(delay)
		for line := range lines {
			if result := map[string]string{
				"server/discover": `{"resultType":"complete","supportedVersions":["2026-07-28"],"capabilities":{}}`,
				"initialize":      `{"protocolVersion":"2025-11-25","capabilities":{},"serverInfo":{"name":"s","version":"1"}}`,
			}[gjson.Get(line, "method").Str]; result != "" {
				fmt.Fprintf(server, `{"jsonrpc":"2.0","id":%s,"result":%s}`+"\n", gjson.Get(line, "id").Raw, result)
			}
		}
	}()
	return slowProcess{client}
}

func TestConnectStdio_SlowStartDoesNotLowerRevision(t *testing.T) {
	// After 20 seconds, a second start would exceed the connect timeout of 30.
	for delay, want := range map[time.Duration]string{time.Second: "2026-07-28", 8 * time.Second: "2026-07-28", 20 * time.Second: "2025-11-25"} {
		synctest.Test(t, func(t *testing.T) {
			session, err := mcpwire.ConnectStdio(t.Context(), mcpwire.Options{}, func(context.Context) (mcpwire.Process, error) { return startSlowly(delay), nil })
			if err != nil {
				t.Fatal(err)
			}
			defer session.Close()
			if got := session.ProtocolVersion(); got != want {
				t.Errorf("a start of %s negotiated %s, want %s", delay, got, want)
			}
		})
	}
}
