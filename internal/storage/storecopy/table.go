package storecopy

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// The token store's tables differ between the databases. Its records have another table name in SQLite, and the counter
// that SQLite keeps in a table is a sequence in PostgreSQL.
const (
	tokenRecords       = tokenSchema + ".records"
	tokenCounter       = tokenSchema + ".versions"
	sqliteTokenRecords = "token_record"
	sqliteTokenCounter = "token_sequence"
)

// targetTables returns the qualified names of the PostgreSQL tables that receive rows, in the inventory's order.
func targetTables() (tables []string) {
	for _, row := range inventory.Rows {
		if row.NotCopied == "" {
			tables = append(tables, row.Tables...)
		}
	}
	return slices.DeleteFunc(tables, func(name string) bool {
		return name == tokenSchema+"."+sqliteTokenRecords || name == tokenSchema+"."+sqliteTokenCounter
	})
}

// conditions selects the rows to copy from the tables that are not copied whole.
//
// A follow-up that starts while its predecessor is being deleted may link to a document that no longer exists. SQLite
// stores that link, which has no effect. The PostgreSQL journal skips it, because a foreign key would reject it.
var conditions = map[string]string{
	"document_links": `EXISTS (SELECT 1 FROM documents WHERE documents.digest = document_links.digest)`,
}

// table is a table of the source.
type table struct {
	file *file
	// name is the table's name in SQLite, and target its qualified name in PostgreSQL.
	name, target string
	columns      []column
	// from is the FROM clause and the rest of the query for the rows to copy. In SQLite, their order depends only on the
	// table's content.
	from string
	// staysInSystem is set in a rewrite, whose target can store any value of the source. recoder converts its journal's rows.
	staysInSystem bool
	recoder       *sqljournal.Recoder
	// rows counts those rows, and omitted the others.
	rows, omitted int64
	checksum      checksum
}

type column struct {
	name string
	// kind is the declared type: INTEGER, REAL, TEXT or BLOB. In PostgreSQL, it is BLOB or "".
	kind string
	// isKey means that the column is part of the primary key.
	isKey bool
}

func describeTable(ctx context.Context, f *file, name, target string) (*table, error) {
	t := &table{file: f, name: name, target: target}
	err := f.query(ctx, func(rows *sql.Rows) error {
		var c column
		err := rows.Scan(&c.name, &c.kind, &c.isKey)
		t.columns = append(t.columns, c)
		return err
	}, `SELECT name, type, pk > 0 FROM pragma_table_info(?) ORDER BY cid`, name)
	if err != nil {
		return nil, err
	}
	total, err := f.number(ctx, `SELECT count(*) FROM `+name)
	if err != nil {
		return nil, err
	}
	t.rows = total
	from := ` FROM ` + name
	if condition, ok := conditions[name]; ok {
		from += ` WHERE ` + condition
		if t.rows, err = f.number(ctx, `SELECT count(*)`+from); err != nil {
			return nil, err
		}
		t.omitted = total - t.rows
	}
	// SQLite stores a table in the order of its row IDs or, if it has none, of its primary key. It then need not sort.
	var order string
	err = f.query(ctx, func(rows *sql.Rows) error { return rows.Scan(&order) }, `SELECT CASE WHEN wr
		THEN (SELECT group_concat(name ORDER BY pk) FROM pragma_table_info(?1) WHERE pk > 0) ELSE 'rowid' END FROM pragma_table_list(?1)`, name)
	t.from = from + ` ORDER BY ` + order
	return t, err
}

func (t *table) columnNames() (names []string) {
	for _, c := range t.columns {
		names = append(names, c.name)
	}
	return names
}

// columnList returns the columns for a SELECT in either database.
func (t *table) columnList() string {
	var quoted []string
	for _, c := range t.columns {
		quoted = append(quoted, pgx.Identifier{c.name}.Sanitize())
	}
	return strings.Join(quoted, ", ")
}

// reader iterates over the rows of a table, and holds one at a time.
type reader struct {
	table *table
	rows  *sql.Rows
	// values is the current row. Each is nil, an int64, a float64, a string or a []byte.
	values []any
	// cells holds the same values, followed by those that the table's recoder needs.
	cells sqljournal.Cells
	err   error
}

// read starts to read the table after its first skip rows.
func (t *table) read(ctx context.Context, skip int64) (*reader, error) {
	selected := []string{t.columnList()}
	if t.recoder != nil {
		selected = append(selected, sqljournal.RecodingContext(t.name)...)
	}
	query := `SELECT ` + strings.Join(selected, ", ") + t.from
	if skip > 0 {
		query += fmt.Sprintf(` LIMIT -1 OFFSET %d`, skip)
	}
	rows, err := t.file.conn.QueryContext(ctx, t.file.translate(query))
	if err != nil {
		return nil, t.file.unreadable(err)
	}
	cells := sqljournal.Cells{Columns: t.columnNames(), Values: make([]any, len(t.columns)+len(selected)-1)}
	return &reader{table: t, rows: rows, cells: cells, values: cells.Values[:len(t.columns)]}, nil
}

// Next advances to the next row. It returns false at the end, and after an error, which close returns.
func (r *reader) Next() bool {
	for r.scan() {
		if r.table.recoder == nil || r.table.recoder.Recode(r.table.name, r.cells) {
			return true
		}
	}
	return false
}

func (r *reader) scan() bool {
	if r.err != nil || !r.rows.Next() {
		return false
	}
	pointers := make([]any, len(r.cells.Values))
	for i := range pointers {
		pointers[i] = &r.cells.Values[i]
	}
	if err := r.rows.Scan(pointers...); err != nil {
		r.err = r.table.file.unreadable(err)
		return false
	}
	for i, c := range r.table.columns {
		converted, problem := convert(r.values[i], c.kind)
		if problem == "" {
			r.values[i] = converted
		} else if !r.table.staysInSystem {
			r.err = rejection("cannot copy %s: the column %s of the table %s has %s, which PostgreSQL cannot store, in the row with %s; "+
				"delete that data, or correct the value with sqlite3, and run the command again", r.table.file.path, c.name, r.table.name, problem, r.describeRow())
			return false
		}
	}
	return true
}

func (r *reader) close() error {
	if err := r.rows.Close(); r.err == nil {
		r.err = r.table.file.unreadable(err)
	}
	if r.err != nil {
		return r.err
	}
	return r.table.file.unreadable(r.rows.Err())
}

// describeRow identifies the current row without quoting its content.
func (r *reader) describeRow() string {
	const maxKeyRunes = 80
	var parts []string
	for i, c := range r.table.columns {
		if !c.isKey && !slices.Contains([]string{"run_id", "run", "seq"}, c.name) {
			continue
		}
		switch value := r.values[i].(type) {
		case string, []byte:
			parts = append(parts, fmt.Sprintf("%s %q", c.name, truncate.Marked(fmt.Sprintf("%s", value), maxKeyRunes)))
		default:
			parts = append(parts, fmt.Sprintf("%s %v", c.name, value))
		}
	}
	return strings.Join(parts, ", ")
}

// convert returns a value as the Go type that corresponds to its column's type, or describes why PostgreSQL cannot store it.
// SQLite lets most columns hold a value of any type. Text and bytes are converted to each other, which keeps every byte.
func convert(value any, kind string) (converted any, problem string) {
	switch value := value.(type) {
	case nil:
		return nil, ""
	case int64:
		if kind == "INTEGER" {
			return value, ""
		}
	case float64:
		if kind == "REAL" {
			return value, ""
		}
	case string:
		if kind == "BLOB" {
			return []byte(value), ""
		}
		if kind == "TEXT" && !sqljournal.Storable(value) {
			return nil, "text with a NUL character or invalid UTF-8"
		}
		if kind == "TEXT" {
			return value, ""
		}
	case []byte:
		if kind == "BLOB" && value == nil { // this is an empty value, which the PostgreSQL driver would write as NULL
			return []byte{}, ""
		}
		if kind == "BLOB" {
			return value, ""
		}
		return convert(string(value), kind)
	}
	return nil, "a value that is not of the type " + kind
}
