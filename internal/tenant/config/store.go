package config

import (
	"errors"
	"net/url"
	"strings"

	"github.com/psych-systems/psych-go/internal/storage/pgurl"
)

// StoreKind is a storage backend.
type StoreKind string

// The kinds of stores.
const (
	Memory   StoreKind = "memory"
	SQLite   StoreKind = "sqlite"
	Postgres StoreKind = "postgres"
)

// Store locates a database. It prints without the password of a PostgreSQL URL.
type Store struct {
	Kind StoreKind
	// Path is the file of a SQLite database.
	Path string
	// URL is a PostgreSQL database. It may hold a password: never log it.
	URL string
	// Unnamed reports that the file specifies no store, so the command chooses one. Kind is then Memory.
	Unnamed bool
}

var errStore = errors.New(`expected memory, sqlite:PATH or postgres://HOST/DATABASE`)

// UnmarshalText parses memory, sqlite:PATH, sqlite://PATH, or a postgres:// or postgresql://
// URL.
func (s *Store) UnmarshalText(written []byte) error {
	scheme, rest, _ := strings.Cut(string(written), ":")
	switch strings.ToLower(strings.TrimSpace(scheme)) {
	case "memory":
		if rest != "" && rest != "//" {
			return errStore
		}
		*s = Store{Kind: Memory}
	case "sqlite", "sqlite3":
		path, err := sqlitePath(rest)
		if err != nil {
			return err
		}
		*s = Store{Kind: SQLite, Path: path}
	case "postgres", "postgresql":
		address := "postgres:" + strings.TrimRight(rest, "\r\n")
		if err := pgurl.CheckPassword(address); err != nil {
			return err
		}
		if !isPostgres(address) {
			return errStore
		}
		*s = Store{Kind: Postgres, URL: address}
	default:
		return errStore
	}
	return nil
}

// sqlitePath returns the file named by the text after "sqlite:".
func sqlitePath(rest string) (string, error) {
	path, isURL := strings.CutPrefix(rest, "//")
	switch {
	case path == ":memory:", isURL && path == "/:memory:":
		return "", errors.New("an in-memory SQLite database is not supported; write memory instead")
	case strings.TrimSpace(path) == "":
		return "", errStore
	case !isURL:
		return path, nil
	case strings.Contains(path, "?"):
		return "", errors.New("a SQLite URL takes no parameters")
	case strings.HasPrefix(path, "//"), strings.HasPrefix(path, "/./"), strings.HasPrefix(path, "/../"):
		return path[1:], nil // SQLAlchemy's absolute and relative forms
	case strings.LastIndex(path, "/") == 0:
		return "", errors.New("sqlite:///FILE is relative in some tools and absolute in others; write sqlite:FILE or sqlite:/FILE")
	default:
		return path, nil
	}
}

func isPostgres(written string) bool {
	parsed, err := url.Parse(written)
	if err != nil || parsed.Scheme != "postgres" || !strings.HasPrefix(written, "postgres://") {
		return false
	}
	hasHostOrDatabase := parsed.Host != "" || strings.Trim(parsed.Path, "/") != ""
	return hasHostOrDatabase && parsed.Fragment == ""
}

// String returns the store in its configuration syntax, without a password.
func (s Store) String() string {
	switch s.Kind {
	case SQLite:
		return "sqlite:" + s.Path
	case Postgres:
		parsed, err := url.Parse(s.URL)
		if err != nil {
			return "postgres:"
		}
		parsed.RawQuery = ""
		return parsed.Redacted()
	default:
		return "memory:"
	}
}

// GoString is String, so that no format prints the password.
func (s Store) GoString() string { return s.String() }

// MarshalText is String, so that no encoder writes the password.
func (s Store) MarshalText() ([]byte, error) { return []byte(s.String()), nil }
