package mcpwire_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

type slowProcess struct{ net.Conn }

func (slowProcess) Secrets() []string        { return nil }
func (slowProcess) Retired() <-chan struct{} { return nil }
func (p slowProcess) Stop(bool) string       { _ = p.Close(); return "" }

// startSlowly returns a process that responds only after a delay. responses maps a method to the result or error
// member of its response. The process ignores other methods.
func startSlowly(delay time.Duration, responses map[string]string) mcpwire.Process {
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
			if response := responses[gjson.Get(line, "method").Str]; response != "" {
				fmt.Fprintf(server, `{"jsonrpc":"2.0","id":%s,%s}`+"\n", gjson.Get(line, "id").Raw, response)
			}
		}
	}()
	return slowProcess{client}
}

func TestConnectStdio_StartsSlowServerOnce(t *testing.T) {
	const (
		discovered  = `"result":{"resultType":"complete","supportedVersions":["2026-07-28"],"capabilities":{}}`
		initialized = `"result":{"protocolVersion":"2025-11-25","capabilities":{},"serverInfo":{"name":"s","version":"1"}}`
		unknown     = `"error":{"code":-32601,"message":"Method not found"}`
	)
	servers := map[string]map[string]string{
		"both":          {"server/discover": discovered, "ping": unknown, "initialize": initialized},
		"newer":         {"server/discover": discovered, "ping": unknown, "initialize": unknown},
		"older":         {"server/discover": unknown, "ping": `"result":{}`, "initialize": initialized},
		"ignores probe": {"ping": `"result":{}`, "initialize": initialized},
		"ignores ping":  {"initialize": initialized},
	}
	for _, test := range []struct {
		server      string
		delay, took time.Duration
		want        string
	}{
		{"both", time.Second, time.Second, "2026-07-28"},
		{"both", 12 * time.Second, 12 * time.Second, "2026-07-28"},
		{"both", 20 * time.Second, 20 * time.Second, "2025-11-25"}, // initialize is sent after half of the 30 s
		{"newer", 12 * time.Second, 12 * time.Second, "2026-07-28"},
		{"newer", 20 * time.Second, 20 * time.Second, "2026-07-28"},
		{"older", 12 * time.Second, 12 * time.Second, "2025-11-25"},
		{"ignores probe", 0, 5500 * time.Millisecond, "2025-11-25"},
		{"ignores probe", 12 * time.Second, 12500 * time.Millisecond, "2025-11-25"},
		{"ignores ping", 0, 15 * time.Second, "2025-11-25"},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			starts := 0
			began := time.Now()
			session, err := mcpwire.ConnectStdio(t.Context(), mcpwire.Options{}, func(context.Context) (mcpwire.Process, error) {
				starts++
				return startSlowly(test.delay, servers[test.server]), nil
			})
			if err != nil {
				t.Fatalf("%+v: %v", test, err)
			}
			defer session.Close()
			if took := time.Since(began); session.ProtocolVersion() != test.want || starts != 1 || took != test.took {
				t.Errorf("%+v: negotiated %s in %s, with %d starts", test, session.ProtocolVersion(), took, starts)
			}
		})
	}
}

func TestConnectStdio_LongTimeoutDoesNotDelaySilentServer(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		responses := map[string]string{"initialize": `"result":{"protocolVersion":"2025-11-25","capabilities":{},"serverInfo":{"name":"s","version":"1"}}`}
		began := time.Now()
		session, err := mcpwire.ConnectStdio(t.Context(), mcpwire.Options{ConnectTimeout: 10 * time.Minute}, func(context.Context) (mcpwire.Process, error) {
			return startSlowly(0, responses), nil
		})
		if err != nil {
			t.Fatal(err)
		}
		defer session.Close()
		if took := time.Since(began); took != 15*time.Second {
			t.Errorf("connected in %s", took)
		}
	})
}
