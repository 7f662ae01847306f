package httpapi

import (
	"errors"
	"io/fs"
	"net/http"
	"path"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/journal"
)

// runFile describes a file that a Run produced.
type runFile struct {
	Path      string `json:"path"`
	MediaType string `json:"media_type"`
	Size      int    `json:"size"`
}

func describeFiles(files []journal.File) (described []runFile) {
	for _, file := range files {
		described = append(described, runFile{file.Path, file.MediaType, file.Size})
	}
	return described
}

// absolutePathRoute matches the URL path of a Run's file or a memory file to which a client has appended the path that
// the model uses. The first or the second group is the start of the route, and the match ends after the root directory.
var absolutePathRoute = regexp.MustCompile(`^(?:(/v1/runs/[^/]+/files/)` + filename.Files + `|(/v1/memory/[^/]+/)` + filename.Memory + `)`)

// withRelativeFilePath lets a client append a file's absolute path, such as /files/report.csv or /memory/MEMORY.md, to
// its route. It rewrites /v1/runs/RUN/files//files/report.csv to /v1/runs/RUN/files/report.csv. Otherwise the mux would
// remove the double slash and redirect to the URL of a different file, /files/files/report.csv.
func withRelativeFilePath(r *http.Request) *http.Request {
	if !strings.Contains(r.URL.Path, "//") || !absolutePathRoute.MatchString(r.URL.Path) {
		return r
	}
	r = r.Clone(r.Context())
	r.URL.Path = absolutePathRoute.ReplaceAllString(r.URL.Path, "$1$2")
	r.URL.RawPath = ""
	return r
}

// downloadFile responds with a file from a Run's conversation. It is always sent as an attachment, so that a browser
// does not display it.
func (a *API) downloadFile(r request, found journal.Summary) (response, error) {
	file, err := a.runs.ReadFile(r.Context(), found.RunID, filename.Files+r.PathValue("path"))
	if errors.Is(err, fs.ErrNotExist) {
		return response{}, missing(errcode.FileNotFound, err.Error())
	}
	mediaType := agentrun.InertType(file.MediaType)
	if strings.HasPrefix(mediaType, "text/") && !strings.Contains(mediaType, "charset=") && utf8.Valid(file.Data) {
		mediaType += "; charset=utf-8"
	}
	return response{stream: func(w http.ResponseWriter) { writeContent(w, mediaType, "attachment", path.Base(file.Path), file.Data) }}, err
}
