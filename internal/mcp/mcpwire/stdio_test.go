package mcpwire

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// pipeProcess is a Process whose other end the test drives.
type pipeProcess struct{ net.Conn }

func (pipeProcess) Secrets() []string        { return nil }
func (pipeProcess) Retired() <-chan struct{} { return nil }
func (p pipeProcess) Stop(bool) string       { _ = p.Close(); return "exit status 0" }

type stdioPeer struct {
	net.Conn
	client *stdio
	lines  *bufio.Reader
}

func withStdioPeer(t *testing.T, test func(*testing.T, stdioPeer)) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		options := Options{MaxResponseBytes: func() int64 { return 4096 }}
		options.fillDefaults()
		client := newStdio(options, pipeProcess{ours})
		defer client.Close()
		client.connected.Store(true)
		test(t, stdioPeer{theirs, client, bufio.NewReader(theirs)})
	})
}

func (p stdioPeer) next() gjson.Result {
	line, _ := p.lines.ReadString('\n')
	return gjson.Parse(line)
}

// call starts a call that times out after a minute.
func (p stdioPeer) call(sendBy int64) <-chan *Fault {
	done := make(chan *Fault, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_, fault := p.client.Exchange(ctx, &Message{Method: methodCallTool, Call: callParams{arguments: []byte("{\r\n}"), sendBy: sendBy}})
		done <- fault
	}()
	synctest.Wait()
	return done
}

func TestStdio_CancelledWatchKeepsListener(t *testing.T) {
	withStdioPeer(t, func(t *testing.T, p stdioPeer) {
		notified := make(chan string, 1)
		listen := func(ctx context.Context, name string) {
			_ = p.client.Listen(ctx, &Message{}, Listener{
				Opened: func() {},
				Notified: func(string, []byte) bool {
					notified <- name
					return true
				},
			})
		}
		go listen(t.Context(), "live")
		synctest.Wait()
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		listen(cancelled, "cancelled")
		fmt.Fprintf(p, `{"method":%q}`+"\n", methodListChanged)
		if got := <-notified; got != "live" {
			t.Errorf("the %s listener was notified", got)
		}
	})
}

func TestStdio_ChecksLeaseAfterWaitingForPipe(t *testing.T) {
	withStdioPeer(t, func(t *testing.T, p stdioPeer) {
		p.call(0)
		late := p.call(time.Now().Add(time.Second).UnixMilli())
		time.Sleep(2 * time.Second)
		p.next()
		if fault := <-late; fault.Sent() || !fault.hint.LeaseExpired {
			t.Errorf("fault = %v, sent = %v; want an unsent lease expiry", fault, fault.Sent())
		}
	})
}

func TestStdio_ChecksFenceAfterWaitingForPipe(t *testing.T) {
	withStdioPeer(t, func(t *testing.T, p stdioPeer) {
		p.call(0)
		lease, expire := context.WithCancel(t.Context())
		late := make(chan *Fault, 1)
		go func() {
			_, fault := p.client.Exchange(t.Context(), &Message{Method: methodCallTool, Call: callParams{arguments: []byte("{}"), fence: lease.Err}})
			late <- fault
		}()
		synctest.Wait()
		expire()
		p.next()
		if fault := <-late; fault.Class != ClassUnsent || fault.Sent() {
			t.Errorf("fault = %v, sent = %v; want an unsent call", fault, fault.Sent())
		}
	})
}

func TestStdio_ReportsOnlyWrittenCallsAsSent(t *testing.T) {
	withStdioPeer(t, func(t *testing.T, p stdioPeer) {
		written := p.call(0)
		if line := p.next(); !gjson.Valid(line.Raw) {
			t.Errorf("the request spans lines: %q", line.Raw)
		}
		partial, queued := p.call(0), p.call(0)
		_, _ = p.Read(make([]byte, 5))
		_ = p.Close()
		if got := [3]bool{(<-written).Sent(), (<-partial).Sent(), (<-queued).Sent()}; got != [3]bool{true, false, false} {
			t.Errorf("sent (written, partial, queued) = %v", got)
		}
	})
}

func TestStdio_ReadsLastResponseBeforeExit(t *testing.T) {
	large := strings.Repeat("x", 200_000)
	for response, want := range map[string]Class{
		`{"id":ID,"result":{}}`:                       "",
		"\uFEFF" + `{"id":"ID","result":{}}` + "\r\n": "",
		`[info] working... {"id":ID,"result":{}}`:     "",
		large + "\n" + `[{"id":ID,"result":{}}]`:      "",
		`{"id":ID,"error":"no"}`:                      ClassMalformed,
		`{"id":ID,"result":"` + large + `"}`:          ClassTooLarge,
		`{"result":"` + large + `","id":ID}`:          ClassTooLarge,
		`{"id":ID,"result":{"content":`:               ClassBroken,
	} {
		withStdioPeer(t, func(t *testing.T, p stdioPeer) {
			done := p.call(0)
			_, _ = io.WriteString(p, strings.Replace(response, "ID", p.next().Get("id").Raw, 1))
			_ = p.Close()
			if fault := <-done; fault == nil && want != "" || fault != nil && fault.Class != want {
				t.Errorf("%.40q: fault = %v, want class %q", response, fault, want)
			}
		})
	}
}

func TestStdio_TimeoutCancelsAndStopsOnlyHungProcess(t *testing.T) {
	for _, hung := range []bool{false, true} {
		withStdioPeer(t, func(t *testing.T, p stdioPeer) {
			done := p.call(0)
			id := p.next().Get("id").Int()
			<-done
			for range 2 {
				if m := p.next(); m.Get("method").Str != methodPing && m.Get("params.requestId").Int() != id {
					t.Errorf("got %s, want a ping or a cancellation", m)
				} else if m.Get("id").Exists() && !hung {
					fmt.Fprintf(p, `{"id":%s,"result":{}}`+"\n", m.Get("id").Raw)
				}
			}
			time.Sleep(time.Minute)
			if lost := p.client.Lost().Err() != nil; lost != hung {
				t.Errorf("hung = %v, lost = %v", hung, lost)
			}
		})
	}
}

func TestStdio_RespondsToServerRequests(t *testing.T) {
	withStdioPeer(t, func(t *testing.T, p stdioPeer) {
		for method, member := range map[string]string{"ping": "result", "roots/list": "error"} {
			fmt.Fprintf(p, `{"id":"a","method":%q}`+"\n", method)
			if got := p.next(); got.Get("id").Str != "a" || !got.Get(member).Exists() {
				t.Errorf("%s: got %s", method, got)
			}
		}
	})
}

func FuzzReadLine(f *testing.F) {
	f.Add("short\n"+strings.Repeat("long", 900)+"\n\nlast", uint16(2000))
	f.Fuzz(func(t *testing.T, text string, limit uint16) {
		reader := bufio.NewReaderSize(strings.NewReader(text), 16)
		for want := range strings.SplitSeq(text, "\n") {
			line, end, _ := readLine(reader, func() int64 { return int64(limit) })
			oversizedResponse(line, end)
			if (end != nil) != (len(want) > int(limit)) || end == nil && string(line) != want ||
				!strings.HasPrefix(want, string(line)) || !strings.HasSuffix(want, string(end)) {
				t.Fatalf("read %q ... %q, want %q", line, end, want)
			}
		}
	})
}
