package httpapi

import (
	"mime"
	"net/http"
	"slices"
	"strconv"

	"github.com/psych-systems/psych-go/journal"
)

// inlineTypes are the media types that a browser can display without running anything.
var inlineTypes = []string{"image/png", "image/jpeg", "image/gif", "image/webp"}

// readPart responds with an image or file from a Run, identified by its digest.
func (a *API) readPart(r request, found journal.Summary) (response, error) {
	digest := r.PathValue("digest")
	part, err := a.runs.ReadPart(r.Context(), found.RunID, digest)
	if err != nil {
		return response{}, err
	}
	if part.Digest == "" {
		return response{}, notFound("run " + found.RunID + " has no part " + digest)
	}
	mediaType := "application/octet-stream"
	disposition := "attachment"
	if slices.Contains(inlineTypes, part.MediaType) {
		mediaType = part.MediaType
		disposition = "inline"
	}
	return response{stream: func(w http.ResponseWriter) { writeContent(w, mediaType, disposition, part.Name, part.Data) }}, nil
}

// writeContent writes untrusted content with headers that keep a browser from running it.
func writeContent(w http.ResponseWriter, mediaType, disposition, name string, data []byte) {
	if name != "" {
		disposition = mime.FormatMediaType(disposition, map[string]string{"filename": name})
	}
	w.Header().Set("Content-Disposition", disposition)
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	w.Header().Set("Content-Security-Policy", "default-src 'none'; sandbox")
	writeBody(w, http.StatusOK, mediaType, data)
}
