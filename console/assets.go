package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/psych-systems/psych-go/schemas"
)

//go:embed pages
var files embed.FS

// site serves the console's files. The page names them under a directory whose name is a digest of them all, as in
// "assets-3fa9…/main.js". A browser may therefore cache them without end, and cannot combine those of two releases.
type site struct {
	directory string
	assets    map[string]*asset
}

type asset struct {
	plain      []byte
	compressed func() []byte
}

func newAsset(plain []byte) *asset {
	return &asset{plain: plain, compressed: sync.OnceValue(func() []byte {
		var out bytes.Buffer
		writer := gzip.NewWriter(&out)
		_, _ = writer.Write(plain) // a buffer cannot fail
		_ = writer.Close()
		return out.Bytes()
	})}
}

const (
	indexPage   = "index.html"
	entryModule = "main.js"
)

var linkAttribute = regexp.MustCompile(`\b(href|src)="`)

// lazySite is like [newSite], but copies the files into memory only at the first request. Most nodes never get one.
func lazySite(replaced map[string][]byte) http.Handler {
	load := sync.OnceValue(func() *site { return newSite(replaced) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { load().ServeHTTP(w, r) })
}

// newSite returns the embedded files, of which it replaces those in replaced.
func newSite(replaced map[string][]byte) *site {
	contents := embeddedFiles()
	contents["schemas/spec.json"] = []byte(schemas.Spec)
	contents["schemas/config.json"] = []byte(schemas.Config)
	maps.Copy(contents, replaced)
	script, err := bundle(contents, entryModule)
	if err != nil {
		panic(err) // the modules are embedded, and a test bundles them
	}
	contents[entryModule] = script
	digest := sha256.New()
	s := &site{assets: map[string]*asset{}}
	for _, name := range slices.Sorted(maps.Keys(contents)) {
		fmt.Fprintf(digest, "%s %x\n", name, sha256.Sum256(contents[name]))
		s.assets[name] = newAsset(contents[name])
	}
	s.directory = fmt.Sprintf("assets-%.8x/", digest.Sum(nil))
	s.assets[indexPage] = newAsset(linkAttribute.ReplaceAll(contents[indexPage], []byte(`$1="`+s.directory)))
	return s
}

func embeddedFiles() map[string][]byte {
	contents := map[string][]byte{}
	err := fs.WalkDir(files, "pages", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			contents[strings.TrimPrefix(name, "pages/")], err = files.ReadFile(name)
		}
		return err
	})
	if err != nil {
		panic(err) // the directory is embedded
	}
	return contents
}

// mediaTypes does not depend on the system's table, which on Windows may call JavaScript plain text.
var mediaTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".json": "application/json",
	".svg":  "image/svg+xml",
}

// ServeHTTP implements [http.Handler].
func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name, inConsole := strings.CutPrefix(r.URL.Path, Path)
	if name == indexPage { // sign-ins return to the page's own URL, so it must have only one
		w.Header().Set("Location", "./")
		w.WriteHeader(http.StatusMovedPermanently)
		return
	}
	if name == "" {
		name = indexPage
	}
	name, isVersioned := strings.CutPrefix(name, s.directory)
	found := s.assets[name]
	if !inConsole || found == nil || (isVersioned && name == indexPage) {
		http.NotFound(w, r)
		return
	}
	if isVersioned {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	body := found.plain
	if acceptsGzip(r) {
		body = found.compressed()
		w.Header().Set("Content-Encoding", "gzip")
	}
	mediaType, isKnown := mediaTypes[path.Ext(name)]
	if !isKnown {
		mediaType = "text/plain; charset=utf-8"
	}
	w.Header().Add("Vary", "Accept-Encoding")
	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body) // an error means that the browser has disconnected
}

var gzipCoding = regexp.MustCompile(`(?i)(?:^|,)\s*gzip\s*(?:$|,|;\s*q=(?:1|0\.0*[1-9]))`)

func acceptsGzip(r *http.Request) bool {
	return slices.ContainsFunc(r.Header.Values("Accept-Encoding"), gzipCoding.MatchString)
}
