package harness

import (
	"context"
	"os"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/journalfile"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
)

// NewStore returns a temporary SQLite journal. It is encrypted if the variable PSYCH_TEST_CONTENT_KEY holds a key.
func NewStore(t testing.TB) journal.Store {
	t.Helper()
	open := sqlite.Open
	if key := os.Getenv("PSYCH_TEST_CONTENT_KEY"); key != "" {
		open = func(ctx context.Context, path string) (*sqlite.Store, error) {
			return sqlite.OpenEncrypted(ctx, path, secret.NewText(key))
		}
	}
	store, err := open(t.Context(), journalfile.New(t))
	testfail.On(t, err)
	t.Cleanup(func() {
		testfail.Note(t, store.Close())
	})
	return store
}

// Ledger is a server that counts calls to its read, write and drop tools.
type Ledger struct {
	*mcptest.Server
	reads, Writes, drops atomic.Int32
}

// NewLedger starts a [Ledger].
func NewLedger(t testing.TB, options ...mcptest.Option) *Ledger {
	l := &Ledger{}
	newTool := func(name, annotations string, ran *atomic.Int32) mcptest.Tool {
		tool := Tool(name, func(mcptest.Call) mcptest.Result { ran.Add(1); return mcptest.Text(name + " done") })
		tool.Annotations = annotations
		return tool
	}
	l.Server = mcptest.NewServer(t, append(options, mcptest.Tools(
		newTool("read", `{"readOnlyHint":true}`, &l.reads),
		newTool("write", `{"destructiveHint":false}`, &l.Writes),
		newTool("drop", `{"destructiveHint":true}`, &l.drops),
	))...)
	return l
}

// Ran returns the number of executions of read, write and drop.
func (l *Ledger) Ran() [3]int32 { return [3]int32{l.reads.Load(), l.Writes.Load(), l.drops.Load()} }
