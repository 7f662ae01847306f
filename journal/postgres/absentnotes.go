package postgres

import (
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// requireAbsentNotes aborts its transaction if one of the given notes exists. Plain SQL cannot raise an error, so it takes
// the square root of a negative number. That depends on the row, because the planner would evaluate a constant.
var requireAbsentNotes = `SELECT FROM unnest((SELECT $1::text[]), (SELECT $2::text[]), (SELECT $3::text[])) AS absent (tenant, principal, name)
	WHERE (SELECT sqrt(-length(notes.name)::float8)` + sqljournal.FromNote("absent.tenant", "absent.principal", "absent.name") + `
		AND expires_at > (SELECT $4::bigint)) > 0`

// checkAbsentNotes adds requireAbsentNotes to a commit, if one of its appends needs that.
func checkAbsentNotes(commit *statements, sealing *sqljournal.Sealing, appends []*groupcommit.Append) {
	var tenants, principals, names []string
	for _, pending := range appends {
		for _, note := range pending.AbsentNotes {
			tenants = append(tenants, note.Scope.Tenant)
			principals = append(principals, note.Scope.Principal)
			names = append(names, sealing.NoteName(note.Name))
		}
	}
	if len(names) > 0 {
		commit.add(requireAbsentNotes, tenants, principals, names, time.Now().UnixNano())
	}
}

// hasFoundNote reports whether err comes from requireAbsentNotes.
func hasFoundNote(err error) bool {
	const invalidArgumentForPower = "2201F"
	response, ok := errors.AsType[*pgconn.PgError](err)
	return ok && response.Code == invalidArgumentForPower
}
