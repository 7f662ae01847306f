package postgres_test

import (
	"errors"
	"fmt"
	neturl "net/url"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/storetest"
)

// The error must explain the problem without revealing the password.
func TestOpen_RejectsUnusableDatabase(t *testing.T) {
	server := start(t)
	good := server.Database()
	later := server.Database()
	if err := open(t, later).Close(); err != nil {
		t.Fatal(err)
	}
	server.Do(databaseOf(later), `UPDATE psych_journal.layout SET version = 1000`)
	reading := server.Database()
	open(t, reading)
	server.Do(databaseOf(reading), `ALTER DATABASE `+databaseOf(reading)+` SET default_transaction_read_only = on`)
	closed := server.Database()
	server.Do(databaseOf(closed), `CREATE ROLE guest LOGIN PASSWORD 'open'`)
	escaped := neturl.UserPassword(postgrestest.User, postgrestest.Password).String()
	with := func(user, in string) string { return strings.Replace(in, escaped, user, 1) }
	for name, test := range map[string]struct {
		url  string
		kind failure.Kind
		want string
	}{
		"newer schema":               {later, failure.KindSpecInvalid, "a newer version of this program has changed its tables (it has schema 1000, and this version supports up to "},
		"read-only database":         {reading, failure.KindSpecInvalid, "it is read-only for this user"},
		"a wrong password":           {with(postgrestest.User+":sesame-shut", good), failure.KindSpecInvalid, "password authentication failed"},
		"no permission":              {with("guest:open", closed), failure.KindSpecInvalid, "permission denied for database"},
		"unknown database":           {good + "none", failure.KindSpecInvalid, "does not exist"},
		"closed port":                {with(escaped, "postgres://"+escaped+"@127.0.0.1:1/test"), failure.KindInternal, "connection refused"},
		"no database":                {withoutDatabase(t, good), failure.KindSpecInvalid, fmt.Sprintf("the database %q at ", postgrestest.User)},
		"a server without TLS":       {good + "?sslmode=require", failure.KindInternal, "cannot be reached: server refused TLS connection"},
		"invalid port":               {"postgres://" + escaped + "@127.0.0.1:port/test", failure.KindSpecInvalid, "write postgres://"},
		"an unfinished escape":       {"postgres://keeper:sesame%@127.0.0.1/test", failure.KindSpecInvalid, "write postgres://"},
		"an unencoded @":             {"postgres://keeper:open@sesame@127.0.0.1:1/test", failure.KindSpecInvalid, "@ as %40"},
		"an unencoded /":             {"postgres://127.0.0.1:1/sesame@127.0.0.1:1/test", failure.KindSpecInvalid, "percent-encode the password"},
		"an unintended escape":       {with(postgrestest.User+":sesame%41", good), failure.KindSpecInvalid, "write that as %25"},
		"the remedy for a privilege": {with("guest:open", closed), failure.KindSpecInvalid, "SELECT, INSERT, UPDATE and DELETE on their tables"},
		"invalid parameter":          {good + "?sslmode=perhaps", failure.KindSpecInvalid, "write postgres://"},
		"another kind of URL":        {"mysql://" + escaped + "@127.0.0.1/test", failure.KindSpecInvalid, "write postgres://"},
		"keyword syntax":             {"host=127.0.0.1 password=sesame", failure.KindSpecInvalid, "write postgres://"},
		"nothing":                    {"", failure.KindSpecInvalid, "write postgres://"},
	} {
		_, err := postgres.Open(t.Context(), test.url)
		if failure.KindOf(err) != test.kind || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v", name, err)
		}
		for cause := err; cause != nil; cause = errors.Unwrap(cause) {
			if text := fmt.Sprintf("%+v", cause); strings.Contains(text, "sesame") {
				t.Errorf("%s: the password appears in %q", name, text)
			}
		}
	}
}

func withoutDatabase(t *testing.T, address string) string {
	t.Helper()
	parsed, err := neturl.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	parsed.Path = ""
	return parsed.String()
}

// A user who cannot create schemas can use one that it owns.
func TestOpen_UsesExistingSchema(t *testing.T) {
	server := start(t)
	url := server.Database()
	server.Do(databaseOf(url), `CREATE ROLE guest LOGIN PASSWORD 'open'; CREATE SCHEMA psych_journal AUTHORIZATION guest`)
	escaped := neturl.UserPassword(postgrestest.User, postgrestest.Password).String()
	store := open(t, strings.Replace(url, escaped, "guest:open", 1))
	if err := store.Append(t.Context(), "run", 0, storetest.Numbered("run", 0, started("p"))); err != nil {
		t.Error(err)
	}
}
