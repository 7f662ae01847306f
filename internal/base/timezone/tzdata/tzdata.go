// Package tzdata provides the time zones for a host that has no zone files, such as Windows. Import it for its side effect.
//
// It replaces package time/tzdata, whose data changes only with a major release of Go and can be a year old. Like that
// package, it registers with package time, so it also serves libraries that call [time.LoadLocation], such as CEL.
package tzdata

//go:generate python3 update.py

import (
	"archive/zip"
	_ "embed"
	"io/fs"
	"strings"
	"sync"
	"syscall"
	_ "time"   // it has the function that register names
	_ "unsafe" // for go:linkname
)

//go:embed zoneinfo.zip
var zoneinfo string

//go:linkname register time.registerLoadFromEmbeddedTZData
func register(load func(name string) (string, error))

func init() { register(load) }

var openArchive = sync.OnceValues(func() (*zip.Reader, error) {
	return zip.NewReader(strings.NewReader(zoneinfo), int64(len(zoneinfo)))
})

// load returns the file of a zone. Package time expects ENOENT for an unknown one.
func load(name string) (string, error) {
	archive, err := openArchive()
	if err != nil {
		return "", err
	}
	data, err := fs.ReadFile(archive, name)
	if err != nil {
		return "", syscall.ENOENT
	}
	return string(data), nil
}
