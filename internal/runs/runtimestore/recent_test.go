package runtimestore

import (
	"context"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

var ann = messages.Scope{Tenant: "acme", Principal: "ann"}

// pagedLog is a store with one Run, which counts the records that it returns.
type pagedLog struct {
	journal.Store
	journal.Pager
	records []journal.Record
	read    int
}

func (l *pagedLog) ReadPage(_ context.Context, _ string, after int64, _ journal.Detail) ([]journal.Record, bool, error) {
	const pageRecords = 100
	rest := l.records[min(int(after), len(l.records)):]
	page := slices.Clone(rest[:min(len(rest), pageRecords)])
	l.read += len(page)
	return page, len(rest) > len(page), nil
}

func (l *pagedLog) add(count int, entry journal.Entry) {
	for range count {
		l.records = append(l.records, journal.Record{RunID: "run", Seq: int64(len(l.records) + 1), At: time.Now(), Entry: entry})
	}
}

// newCachedLog returns a log with a start and count messages, and a runtime's store that reads it.
func newCachedLog(t *testing.T, count int, text string) (*pagedLog, *Store) {
	log := &pagedLog{}
	log.add(1, journal.RunStarted{Scope: ann})
	log.add(count, journal.MessageReceived{Input: text})
	store := wrap(t, log, nil)
	store.Memory = membudget.New(1 << 30)
	return log, store
}

// readAll checks that store returns the log's records, and returns how many of them it has read for that.
func (l *pagedLog) readAll(t *testing.T, store *Store) int {
	t.Helper()
	l.read = 0
	var got []journal.Record
	for more := true; more; {
		page, hasMore, err := store.ReadPage(t.Context(), "run", int64(len(got)), journal.DetailOutline)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, page...)
		more = hasMore
		clear(page) // a caller may reuse its page
	}
	if len(got)+len(l.records) > 0 && !reflect.DeepEqual(got, l.records) {
		t.Fatalf("the %d records that were returned are not the %d stored ones", len(got), len(l.records))
	}
	return l.read
}

func TestReadPage_ReadsOnlyTheNewRecordsOfAnUnfinishedRun(t *testing.T) {
	log, store := newCachedLog(t, 250, "hello")
	for range 3 { // each read caches one more page
		log.readAll(t, store)
	}
	log.add(5, journal.MessageReceived{Input: "more"})
	if read := log.readAll(t, store); read != 6 {
		t.Errorf("read %d records, want the 5 new ones and the one before them", read)
	}
	log.add(1, journal.RunFinished{})
	log.readAll(t, store)
	if cached := store.Memory.Usage().Cached; cached != 0 {
		t.Errorf("%d bytes of a finished Run are cached", cached)
	}
}

func TestReadPage_DiscardsRecordsThatTheStoreHasLost(t *testing.T) {
	for name, change := range map[string]func(*pagedLog){
		"deleted": func(log *pagedLog) { log.records = nil },
		"rewound": func(log *pagedLog) { log.records = log.records[:45] },
		"rewound and continued": func(log *pagedLog) {
			log.records = log.records[:45]
			log.add(10, journal.MessageReceived{Input: "other"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			log, store := newCachedLog(t, 50, "hello")
			log.readAll(t, store)
			change(log)
			log.readAll(t, store)
			if cached := store.Memory.Usage().Cached; log.records == nil && cached != 0 {
				t.Errorf("%d bytes of a deleted Run are cached", cached)
			}
		})
	}
}

func TestReadPage_CachesWithinItsLimitAndUntilErasure(t *testing.T) {
	log, store := newCachedLog(t, 90, strings.Repeat("x", 40<<10))
	log.readAll(t, store)
	log.readAll(t, store)
	if cached := store.Memory.Usage().Cached; cached < maxCachedBytes/2 || cached > maxCachedBytes+1024 {
		t.Errorf("%d bytes are cached, want nearly %d", cached, maxCachedBytes)
	}
	store.Memory.DropCached(membudget.Scope(ann))
	if cached := store.Memory.Usage().Cached; cached != 0 {
		t.Errorf("%d bytes are cached after the user's erasure", cached)
	}
}

func TestReadPage_ChargesCachedRecords(t *testing.T) {
	log, store := newCachedLog(t, 50, strings.Repeat("x", 1000))
	log.readAll(t, store)
	ctx, done := store.Memory.Ensure(t.Context(), ann.Tenant)
	defer done()
	if _, _, err := store.ReadPage(ctx, "run", 0, journal.DetailOutline); err != nil {
		t.Fatal(err)
	}
	if used := membudget.From(ctx).Used(); used < 50*1000*membudget.Copies {
		t.Errorf("the reader was charged %d bytes", used)
	}
}

func TestReadPage_CountsEachDistinctToolListOnce(t *testing.T) {
	const turns, tools = 40, 100
	cached := func(nameOf func(turn int) string) int64 {
		log, store := newCachedLog(t, 0, "")
		for turn := range turns {
			log.add(1, journal.TurnStarted{Tools: slices.Repeat([]journal.OfferedTool{{Name: nameOf(turn)}}, tools)})
		}
		log.readAll(t, store)
		log.readAll(t, store)
		return store.Memory.Usage().Cached
	}
	equal := cached(func(int) string { return "find" })
	if added := cached(strconv.Itoa) - equal; added != (turns-1)*tools*offeredBytes {
		t.Errorf("%d further lists of %d tools count as %d bytes", turns-1, tools, added)
	}
}

func TestShareOffer_KeepsOneCopyOfEqualLists(t *testing.T) {
	previous := journal.TurnStarted{Tools: []journal.OfferedTool{{Name: "find"}}}
	turn := journal.TurnStarted{Tools: slices.Clone(previous.Tools)}
	shareOffer(&turn, previous)
	if &turn.Tools[0] != &previous.Tools[0] {
		t.Error("an equal list was not shared")
	}
}

// Other processes append to the log, a failover rewinds it, and a user is erased, all without notice between two reads.
func TestReadPage_AlwaysEqualsTheStore(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	log, store := newCachedLog(t, 0, "")
	for step := range 2000 {
		switch random.IntN(8) {
		case 0:
			log.records = log.records[:1+random.IntN(len(log.records))]
		case 1:
			store.Memory.DropCached(membudget.Scope(ann))
		case 2, 3, 4:
			log.add(random.IntN(60), journal.MessageReceived{Input: strconv.Itoa(step)})
		default:
			log.readAll(t, store)
		}
	}
}
