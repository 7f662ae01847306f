package sqliteconn

import (
	"net/url"
	"path/filepath"
	"strings"
)

// URI returns the name under which the driver opens the database at an absolute path. query is already encoded.
func URI(path, query string) string {
	path = filepath.ToSlash(path)
	// On Windows, a path starts with its drive. SQLite would take the C: in file://C:/psych.db for a host.
	if !strings.HasPrefix(path, "/") {
		path = "/" + path
	}
	address := url.URL{Scheme: "file", Path: path, RawQuery: query}
	return address.String()
}
