package postgres

import (
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// statements is a list of statements that are sent as one. A small commit changes a row in each of five tables, and the
// driver and the server would spend about as much on five statements as on those rows.
//
// All statements of the list read the same snapshot. So none may need what another has written, and no two may change the
// same row. Foreign keys are checked after the last one. A statement that starts with SELECT must have no columns.
//
// The server plans the whole list each time if it would do so for one statement. That happens if a plan is cheaper for the
// actual length of an array, so the statements hide each array in a subquery, as in unnest((SELECT $1::text[])).
type statements []sqljournal.Statement

func (s *statements) add(sql string, args ...any) {
	*s = append(*s, sqljournal.Statement{SQL: sql, Args: args})
}

// queue adds the statements to a batch.
func (s statements) queue(batch *pgx.Batch) {
	if len(s) > 0 {
		combined := s.combine()
		batch.Queue(combined.SQL, combined.Args...)
	}
}

// combine makes each statement a WITH query. The server executes one when the main query first reads from it, so that
// query reads them in the list's order, which is the order of their locks.
func (s statements) combine() sqljournal.Statement {
	if len(s) == 1 {
		return s[0]
	}
	var sql strings.Builder
	var args []any
	reads := make([]string, len(s))
	for i, statement := range s {
		name := "part" + strconv.Itoa(i)
		reads[i] = "SELECT FROM " + name
		if i == 0 {
			sql.WriteString("WITH ")
		} else {
			sql.WriteString(",\n")
		}
		sql.WriteString(name + " AS (")
		writeRenumbered(&sql, statement.SQL, len(args))
		if !strings.HasPrefix(statement.SQL, "SELECT") {
			sql.WriteString(" RETURNING TRUE")
		}
		sql.WriteString(")")
		args = append(args, statement.Args...)
	}
	sql.WriteString("\n" + strings.Join(reads, " UNION ALL "))
	return sqljournal.Statement{SQL: sql.String(), Args: args}
}

// writeRenumbered writes a statement, and adds offset to the number of each placeholder. The statement must have no other
// dollar sign.
func writeRenumbered(out *strings.Builder, sql string, offset int) {
	for {
		before, after, found := strings.Cut(sql, "$")
		out.WriteString(before)
		if !found {
			return
		}
		number := 0
		for after != "" && '0' <= after[0] && after[0] <= '9' {
			number = 10*number + int(after[0]-'0')
			after = after[1:]
		}
		out.WriteByte('$')
		out.WriteString(strconv.Itoa(offset + number))
		sql = after
	}
}
