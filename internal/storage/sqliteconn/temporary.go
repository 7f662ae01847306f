package sqliteconn

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// TemporaryDirectoryPragma returns a pragma, without the keyword PRAGMA, that makes SQLite put temporary files next to
// the database at path. It returns "" if the system has a writable temporary directory, or if the database has none.
//
// [Rebuild] writes a temporary copy of the database, and fails in a container whose only writable directory is the
// data volume. The pragma applies to the whole process, so two databases may share the directory of either.
func TemporaryDirectoryPragma(path string) string {
	if runtime.GOOS == "windows" { // SQLite gets the directory from the system
		return ""
	}
	// See https://sqlite.org/tempfiles.html#temporary_file_storage_locations.
	searched := []string{os.Getenv("SQLITE_TMPDIR"), os.Getenv("TMPDIR"), "/var/tmp", "/usr/tmp", "/tmp"}
	if slices.ContainsFunc(searched, isWritable) {
		return ""
	}
	directory, err := filepath.Abs(filepath.Dir(path))
	if err != nil || !isWritable(directory) {
		return ""
	}
	return "temp_store_directory('" + strings.ReplaceAll(directory, "'", "''") + "')"
}

// isWritable reports whether this process can create a file in directory.
func isWritable(directory string) bool {
	if directory == "" {
		return false
	}
	probe, err := os.CreateTemp(directory, ".psych-probe-")
	if err != nil {
		return false
	}
	_ = probe.Close()
	_ = os.Remove(probe.Name())
	return true
}
