package storage_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

var (
	contentKey = secret.NewText("a content key of some length")
	otherKey   = secret.NewText("another content key, as long")
)

// sqlStore is what both SQL journals provide.
type sqlStore interface {
	store
	journal.Pager
	journal.MemoryStore
	journal.NoteStore
	journal.NoteLister
	journal.ScheduleStore
	journal.Outbox
	Rekey(ctx context.Context) (int, error)
}

// location is an empty database, which a test opens with or without keys.
type location struct {
	*database
	t *testing.T
	// url is empty for SQLite.
	url string
}

// eachSystem runs a test for SQLite and PostgreSQL. Each call of create returns a new database.
func eachSystem(t *testing.T, test func(t *testing.T, create func(*testing.T) *location)) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { test(t, sqliteLocation) })
	t.Run("postgres", func(t *testing.T) {
		server := postgrestest.Start(t)
		test(t, func(t *testing.T) *location {
			url := server.Database()
			return closing(&location{t: t, database: openPostgres(url), url: url})
		})
	})
}

func closing(l *location) *location {
	l.t.Cleanup(func() { l.Close() })
	return l
}

func sqliteLocation(t *testing.T) *location {
	file := filepath.Join(t.TempDir(), "psych.db")
	return closing(&location{t: t, database: &database{DB: must(sql.Open("sqlite", file+"?_pragma=busy_timeout(10000)")), file: file}})
}

func eachLocation(t *testing.T, test func(*testing.T, *location)) {
	eachSystem(t, func(t *testing.T, create func(*testing.T) *location) { test(t, create(t)) })
}

// eachEncryptedDatabase is [eachDatabase] with a content key.
func eachEncryptedDatabase(t *testing.T, test func(*testing.T, *database)) {
	eachLocation(t, func(t *testing.T, l *location) {
		l.a = l.open(contentKey)
		l.b = l.open(contentKey)
		test(t, l.database)
	})
}

func (l *location) tryOpen(keys ...secret.Text) (s sqlStore, err error) {
	ctx := l.t.Context()
	switch {
	case l.url != "" && keys != nil:
		s, err = postgres.OpenEncrypted(ctx, l.url, keys[0], keys[1:]...)
	case l.url != "":
		s, err = postgres.Open(ctx, l.url)
	case keys != nil:
		s, err = sqlite.OpenEncrypted(ctx, l.file, keys[0], keys[1:]...)
	default:
		s, err = sqlite.Open(ctx, l.file)
	}
	if err == nil {
		l.t.Cleanup(func() { s.Close() })
	}
	return s, err
}

func (l *location) open(keys ...secret.Text) sqlStore { return must(l.tryOpen(keys...)) }

func encryptionOf(s journal.Store) storeext.Encryption {
	return storeext.EncryptionOf(storeext.InternalOf(s))
}

// textColumns returns each column that can hold text or bytes, as "table.column".
func (l *location) textColumns() []string {
	if l.url != "" {
		return l.values(`SELECT table_name || '.' || column_name FROM information_schema.columns
			WHERE table_schema = 'psych_journal' AND data_type NOT IN ('bigint', 'integer', 'double precision', 'timestamp with time zone')`)
	}
	return l.values(`SELECT t.name || '.' || c.name FROM sqlite_schema AS t, pragma_table_info(t.name) AS c
		WHERE t.type = 'table' AND t.name NOT GLOB 'sqlite_*' AND c.type NOT IN ('INTEGER', 'REAL')`)
}

// values returns the results of a query that has one column.
func (l *location) values(query string) (values []string) {
	rows := must(l.Query(query))
	defer rows.Close()
	for rows.Next() {
		var value []byte
		check(rows.Scan(&value))
		values = append(values, string(value))
	}
	check(rows.Err())
	return values
}

func (l *location) column(name string) []string {
	table, column, _ := strings.Cut(name, ".")
	return l.values(`SELECT ` + column + ` FROM ` + table)
}

// leaks returns the columns and files that have the marker, or a digest that would confirm a guess of it.
func (l *location) leaks() map[string]bool {
	found := map[string]bool{}
	search := func(where string, data []byte) {
		for _, needle := range telltales() {
			if bytes.Contains(data, []byte(needle)) {
				found[where] = true
			}
		}
	}
	if l.file != "" {
		for _, file := range must(filepath.Glob(l.file + "*")) {
			search("files", must(os.ReadFile(file)))
		}
	}
	for _, column := range l.textColumns() {
		for _, value := range l.column(column) {
			search(column, journalformat.Expand([]byte(value)))
		}
	}
	return found
}

// marker is in all content that [fill] writes.
const marker = "zanzibar"

var (
	markedFile   = []byte("a file about " + marker)
	markedMemory = memories.NewFile(journal.MemoryKey{Scope: ann, Name: "crm", Path: marker + "/plan.md"}, []byte(marker), nil, "", epoch)
	markedCall   = fmt.Sprintf("%x", sha256.Sum256([]byte(marker)))
	lostWrite    = inventory.LostWrite.Name("pay", markedCall)
	member       = map[string]string{"member": marker}
)

func telltales() []string {
	label := sha256.Sum256([]byte("6:member" + marker))
	needles := []string{marker, markedCall, markedMemory.Version, hex.EncodeToString(label[:16])}
	for _, document := range must(new(journal.Encoder).Encode(journal.Record{Entry: markedStart(2)})).Documents[1:] { // the first is the Spec
		needles = append(needles, document.Digest)
	}
	return needles
}

// markedStart returns the start of a Run whose history has the given number of messages.
func markedStart(messages int) journal.RunStarted {
	started := start("acme", "crm")
	started.Scope = ann
	started.Input = "tell me about " + marker
	started.Metadata = member
	started.Attachments = []model.Part{{Type: model.PartFile, Data: markedFile, Digest: content.Digest("acme", markedFile)}}
	for i := range messages {
		// Every second message is long enough to be compressed.
		started.History = append(started.History, model.Message{Role: model.RoleUser, Text: fmt.Sprint(i, strings.Repeat(marker, 1+i%2*200))})
	}
	return started
}

// fill writes content to every column that can have any. The names of its rows end in suffix.
func fill(t *testing.T, s sqlStore, suffix string) {
	ctx := t.Context()
	id := "run" + suffix
	check(write(t, s, id, 0, epoch, markedStart(2),
		journal.TurnStarted{Turn: 1, Tools: []journal.OfferedTool{{Name: "find"}}},
		journal.ModelCallFinished{Turn: 1, Text: strings.Repeat(marker, 10_000)},
		journal.ToolCallStarted{Name: "find"},
		journal.ToolCallFinished{Outcome: journal.OutcomeOK, Result: strings.Repeat(marker, 10_000)},
		journal.RunFinished{State: journal.StateCompleted, Text: marker}))
	must(s.PutFeedback(ctx, journal.Feedback{RunID: id, By: ann, Score: 1, At: epoch, Comment: marker}))
	file := markedMemory
	file.Name += suffix
	check(s.ChangeMemory(ctx, journal.MemoryChange{MemoryFile: file}))
	check(s.PutNote(ctx, ann, inventory.Title.Name(id), []byte(marker), 0))
	check(s.PutNote(ctx, ann, lostWrite, []byte(marker), time.Hour))
	check(s.PutNote(ctx, ann, inventory.ScaledImage.Name(markedCall, "64"), []byte(marker), time.Hour))
	paused := journal.Delivery{ID: "msg" + suffix, DueAt: epoch, Event: journal.WebhookEvent{Data: journal.WebhookRun{Scope: ann, Reason: marker}}}
	paused.Tenant = ann.Tenant
	check(s.PutSchedule(ctx, journal.StoredSchedule{ID: "sch" + suffix, Scope: ann, Revision: 1, Body: []byte(marker)}, paused))
}

// readAll returns what [fill] has written, through each way to read it.
func readAll(t *testing.T, s sqlStore, suffix string) string {
	ctx := t.Context()
	id := "run" + suffix
	key := markedMemory.MemoryKey
	key.Name += suffix
	file := must(s.MemoryFile(ctx, key))
	abridged, _, err := s.ReadPage(ctx, id, 0, journal.DetailAbridged)
	check(err)
	byMetadata := journal.Filter{Query: journal.Query{Tenant: ann.Tenant}, Metadata: member, Tool: "find"}
	return fmt.Sprintf("%+v %s", must(s.Read(ctx, id, 0))[0].Entry.(journal.RunStarted).History, must(json.Marshal([]any{
		must(s.Read(ctx, id, 0)), abridged, must(s.ReadDocument(ctx, content.Digest("acme", markedFile))),
		must(storeext.InternalOf(s).PartSize(ctx, content.Digest("acme", markedFile))),
		must(s.Search(ctx, byMetadata)), must(s.Conversations(ctx, byMetadata)), must(s.RunFeedback(ctx, id)),
		file, file.Content, must(s.MemoryFiles(ctx, journal.MemoryQuery{Scope: ann, Prefix: marker, Limit: 9})),
		must(s.Note(ctx, ann, inventory.Title.Name(id))), must(s.Note(ctx, ann, lostWrite)),
		must(s.Schedule(ctx, "sch"+suffix)), must(s.Deliveries(ctx, ann, "", 9)),
	})))
}
