package postgres_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	neturl "net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/storetest"
)

// The server restarts while many Runs write. No append fails, and each record is stored exactly once.
func TestAppend_SurvivesServerRestarts(t *testing.T) {
	server := start(t)
	url := server.Database()
	first, second := open(t, url), open(t, url)
	const runs, restarts = 40, 4
	var written [runs]int64
	over := make(chan struct{})
	var working sync.WaitGroup
	for run := range runs {
		store := []*postgres.Store{first, second}[run%2]
		working.Go(func() {
			id := fmt.Sprint("run", run)
			for seq := int64(0); ; seq++ {
				select {
				case <-over:
					written[run] = seq
					return
				default:
				}
				entry := journal.Entry(journal.RunContinued{Owner: fmt.Sprint(run, " at ", seq)})
				if seq == 0 {
					entry = started(id)
				}
				if err := store.Append(t.Context(), id, seq, storetest.Numbered(id, seq, entry)); err != nil {
					t.Errorf("run %d, at %d: %v", run, seq, err)
					written[run] = seq
					return
				}
			}
		})
	}
	for range restarts {
		time.Sleep(200 * time.Millisecond) // let the crash interrupt a commit at a random point
		server.Crash()
		server.Resume()
	}
	time.Sleep(200 * time.Millisecond)
	close(over)
	working.Wait()
	for run := range runs {
		got, err := second.Read(t.Context(), fmt.Sprint("run", run), 0)
		if err != nil || int64(len(got)) != written[run] {
			t.Errorf("run %d has %d records of %d (%v)", run, len(got), written[run], err)
		}
	}
}

// lossyProxy sits between a store and its server. On request, it forwards the next commit and then drops the
// response and the connection.
type lossyProxy struct {
	listener net.Listener
	server   string
	lose     atomic.Int64 // responses still to drop
	lost     atomic.Int64
}

func (w *lossyProxy) serve() {
	for {
		client, err := w.listener.Accept()
		if err != nil {
			return
		}
		go w.forward(client)
	}
}

func (w *lossyProxy) forward(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", w.server)
	if err != nil {
		return
	}
	defer server.Close()
	var committing atomic.Bool
	go func() {
		defer server.Close()
		buffer := make([]byte, 1<<16)
		for {
			n, err := client.Read(buffer)
			// Prepared statements are sent by number, so match the row's text instead.
			if bytes.Contains(buffer[:n], []byte("run_continued")) && w.lose.Load() > 0 {
				committing.Store(true)
			}
			if _, writeErr := server.Write(buffer[:n]); err != nil || writeErr != nil {
				return
			}
		}
	}()
	buffer := make([]byte, 1<<16)
	for {
		n, err := server.Read(buffer)
		if committing.Load() && w.lose.Add(-1) >= 0 {
			w.lost.Add(1)
			return // drop the response to the commit
		}
		if _, writeErr := client.Write(buffer[:n]); err != nil || writeErr != nil {
			return
		}
	}
}

// A commit whose response was lost is detected. It is neither repeated nor reported as a conflict.
func TestAppend_DetectsCommitWithLostResponse(t *testing.T) {
	url := start(t).Database()
	address, err := neturl.Parse(url)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	proxy := &lossyProxy{listener: listener, server: address.Host}
	var serving sync.WaitGroup
	serving.Go(proxy.serve)
	address.Host = listener.Addr().String()
	store := open(t, address.String())
	t.Cleanup(func() {
		_ = store.Close()
		_ = listener.Close()
		serving.Wait()
	})
	const runs = 8
	for run := range runs {
		id := fmt.Sprint("run", run)
		if err := store.Append(t.Context(), id, 0, storetest.Numbered(id, 0, started("p"))); err != nil {
			t.Fatal(err)
		}
	}
	for round := range int64(20) {
		proxy.lose.Store(1 + round%2)
		var appending sync.WaitGroup
		for run := range runs {
			appending.Go(func() {
				id := fmt.Sprint("run", run)
				long := journal.CancelRequested{By: strings.Repeat("ann", 500)}
				records := storetest.Numbered(id, 1+2*round, journal.RunContinued{Owner: "p"}, long)
				if err := store.Append(t.Context(), id, 1+2*round, records); err != nil {
					t.Error(err)
				}
				var conflict *journal.Conflict
				if err := store.Append(t.Context(), id, 1+2*round, records); !errors.As(err, &conflict) {
					t.Errorf("a duplicate append got %v", err)
				}
			})
		}
		appending.Wait()
	}
	if proxy.lost.Load() < 20 {
		t.Errorf("only %d responses were dropped", proxy.lost.Load())
	}
	for run := range runs {
		if got, err := store.Read(t.Context(), fmt.Sprint("run", run), 0); err != nil || len(got) != 41 {
			t.Errorf("run %d has %d records (%v)", run, len(got), err)
		}
	}
}

// A commit that is in flight when its connection breaks may complete during the retry. The store must
// recognize it as its own.
func TestAppend_DetectsCommitThatOutlivesConnection(t *testing.T) {
	server := start(t)
	address, err := neturl.Parse(server.Database())
	if err != nil {
		t.Fatal(err)
	}
	database := databaseOf(address.Path)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	proxy := &partitionProxy{listener: listener, server: address.Host}
	var serving sync.WaitGroup
	serving.Go(proxy.serve)
	address.Host = listener.Addr().String()
	store := open(t, address.String())
	t.Cleanup(func() {
		_ = store.Close()
		_ = listener.Close()
		proxy.cut(true)
		serving.Wait()
	})
	write := func(id string, seq int64, entry journal.Entry) error {
		return store.Append(t.Context(), id, seq, storetest.Numbered(id, seq, entry))
	}
	if err := errors.Join(write("a", 0, started("p")), write("b", 0, started("p"))); err != nil {
		t.Fatal(err)
	}
	// A trigger blocks the commit after it has inserted its records, for longer than the store's lock timeout.
	server.Do(database, `CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0
		AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NEW; END';
		CREATE TRIGGER pause BEFORE UPDATE ON psych_journal.runs FOR EACH ROW EXECUTE FUNCTION pause()`)
	held, release := make(chan struct{}), make(chan struct{})
	var holding sync.WaitGroup
	holding.Go(func() { server.Hold(database, `SELECT pg_advisory_xact_lock(1)`, held, release) })
	<-held
	answers := make(chan error, 2)
	for _, id := range []string{"a", "b"} {
		go func() { answers <- write(id, 1, journal.RunContinued{Owner: "p"}) }()
	}
	until(t, "the commit waits", func() bool {
		return server.Count(database, `SELECT count(*) FROM pg_stat_activity WHERE application_name = 'psych' AND wait_event_type = 'Lock'`) > 0
	})
	proxy.cut(false)
	until(t, "the next attempt waits for it", func() bool { return store.LockedAppends() > 0 })
	close(release)
	holding.Wait()
	for range 2 {
		if err := <-answers; err != nil {
			t.Errorf("an append got %v", err)
		}
	}
	for _, id := range []string{"a", "b"} {
		if got, err := store.Read(t.Context(), id, 0); err != nil || len(got) != 2 {
			t.Errorf("%s has %d records (%v)", id, len(got), err)
		}
	}
}

func until(t *testing.T, what string, so func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !so(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// partitionProxy sits between a store and its server. It can close the store's side of each connection while
// the server's stays open, as in a network partition.
type partitionProxy struct {
	listener net.Listener
	server   string

	mu      sync.Mutex
	clients []net.Conn
	servers []net.Conn
}

func (p *partitionProxy) serve() {
	var carrying sync.WaitGroup
	defer carrying.Wait()
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		carrying.Go(func() { p.forward(client) })
	}
}

func (p *partitionProxy) forward(client net.Conn) {
	first := make([]byte, 1<<16)
	n, err := client.Read(first)
	// Drop cancel requests, which have 16 bytes and their own connection (PostgreSQL, "Message Formats").
	if err != nil || n == 16 {
		_ = client.Close()
		return
	}
	server, err := net.Dial("tcp", p.server)
	if err != nil {
		_ = client.Close()
		return
	}
	p.mu.Lock()
	p.clients, p.servers = append(p.clients, client), append(p.servers, server)
	p.mu.Unlock()
	var back sync.WaitGroup
	back.Go(func() { _, _ = io.Copy(client, server) })
	_, _ = server.Write(first[:n])
	_, _ = io.Copy(server, client)
	back.Wait()
}

// cut closes the client side of each connection, and also the server side if whole is set.
func (p *partitionProxy) cut(whole bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ends := p.clients
	if whole {
		ends = append(ends, p.servers...)
	}
	for _, end := range ends {
		_ = end.Close()
	}
}

// Operations time out during an outage, and the store recovers afterwards.
func TestStore_TimesOutDuringOutageAndRecovers(t *testing.T) {
	server := start(t)
	store := open(t, server.Database())
	server.Crash()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := store.Append(ctx, "run", 0, storetest.Numbered("run", 0, started("p"))); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("an append got %v", err)
	}
	if _, err := store.Read(ctx, "run", 0); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a read got %v", err)
	}
	server.Resume()
	if err := store.Append(t.Context(), "other", 0, storetest.Numbered("other", 0, started("p"))); err != nil {
		t.Error(err)
	}
	server.Crash()
	// Close stops the wait.
	failed := make(chan error, 1)
	go func() { failed <- store.Append(t.Context(), "last", 0, storetest.Numbered("last", 0, started("p"))) }()
	go func() { _ = store.Close() }()
	if err := <-failed; err == nil {
		t.Error("an append to an unavailable server was acknowledged")
	}
}
