package agentrun

import (
	"context"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// MaxInline is the usual limit, in bytes, on the total size of the file contents that one response includes. For files
// that do not fit, the client gets only a download URL.
const MaxInline = 1 << 20

// FilesOnly is recorded as the text of a message that has only files, because a Run's input must not be empty.
const FilesOnly = "(See the attached files.)"

// inertTypes are the media types that cannot contain a page or a script.
var inertTypes = []string{
	"image/png", "image/jpeg", "image/gif", "image/webp",
	"text/plain", "text/csv", "text/tab-separated-values", "text/markdown", "application/json", "application/zip",
}

// InertType returns a media type under which it is safe to give a browser an untrusted file. A client may open the file
// from a blob URL, where no response header prevents scripts. So a type that is not known to be harmless, such as HTML
// or SVG, becomes application/octet-stream.
func InertType(mediaType string) string {
	// The charset parameter is safe to keep, because content.Binary has replaced the declared one with a standard name, or with
	// letters, digits and dashes that name no encoding of a browser.
	if bare, _, _ := strings.Cut(mediaType, "; charset="); slices.Contains(inertTypes, bare) {
		return mediaType
	}
	return "application/octet-stream"
}

// File describes a file that a Run has produced. All protocol adapters use this form.
type File struct {
	Path      string `json:"path"`
	MediaType string `json:"media_type"`
	Size      int    `json:"size"`
	// URL is the file's download route, which needs the caller's token.
	URL string `json:"url"`
	// Data is the content, or nil if the client must download it or the file is empty.
	Data []byte `json:"data,omitempty"`
}

// Name returns the last element of the path, such as "report.csv".
func (f File) Name() string { return path.Base(f.Path) }

// Files describes the files that a Run has produced, sorted by path, or returns nil if the Run has not finished. It
// includes the files' contents up to a total of maxInline bytes. A file that does not fit is listed without its
// content. So is a file that cannot be read, so that the client still gets the response. The included contents stay
// charged to the context's memory account.
func (s Service) Files(ctx context.Context, run *runlog.Summary, maxInline int) (files []File) {
	if run.Finished == nil {
		return nil
	}
	for _, file := range runstore.ProducedFiles(&run.State) {
		described := File{Path: file.Path, MediaType: file.MediaType, Size: file.Size, URL: s.fileURL(run.RunID, file)}
		if file.Size > 0 && file.Size <= maxInline {
			maxInline -= file.Size
			described.Data, _ = runstore.FileContent(ctx, s.Engine.Store, file)
		}
		files = append(files, described)
	}
	return files
}

func (s Service) fileURL(runID string, file journal.File) string {
	route := url.URL{Path: "/v1/runs/" + runID + "/files/" + strings.TrimPrefix(file.Path, filename.Files)}
	return s.Origin + route.EscapedPath()
}
