package httpapi

import (
	"cmp"
	"errors"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/journal"
)

// memoryOf returns the caller's agent memory that the request's path names, and rejects any query parameter that is not
// in parameters. No role gives access to another principal's memory. A delegate must act for that principal.
func (a *API) memoryOf(r request, parameters ...string) (psych.AgentMemory, error) {
	if r.caller.Is(access.Delegate) {
		return psych.AgentMemory{}, forbidden("a delegate has no memory of its own; name a user in the " + a.PrincipalHeader + " header")
	}
	return a.Runtime.AgentMemory(r.caller.Scope, r.PathValue("memory")), r.checkAdminQuery(parameters)
}

func memoryError(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist) && failure.KindOf(err) == failure.KindInvalidArguments:
		return missing(errcode.FileNotFound, err.Error())
	case errors.Is(err, memories.ErrFull):
		return failure.New(failure.KindOf(err), err.Error(), errcode.QuotaFull)
	case memories.IsConflict(err):
		return &httpError{status: http.StatusPreconditionFailed, kind: failure.KindOf(err), message: err.Error()}
	default:
		return err
	}
}

// memoryVersion returns the version of a memory file that the If-Match header requires, without its quotes, or "".
func (r request) memoryVersion() string { return cmp.Or(strings.Trim(r.etag(), `"`), r.etag()) }

// listMemory lists the files in the caller's agent memory. The request's path may limit that to one named memory, or to
// a directory in it.
func (a *API) listMemory(r request) (response, error) {
	memory, err := a.memoryOf(r)
	if err != nil {
		return response{}, err
	}
	listed, err := memory.List(r.Context())
	files := slices.DeleteFunc(append([]journal.MemoryFile{}, listed...), func(file journal.MemoryFile) bool { return !strings.HasPrefix(file.Path, r.PathValue("path")) })
	return response{body: map[string]any{"files": files}}, err
}

func (a *API) readMemoryFile(r request) (response, error) {
	if name := r.PathValue("path"); name == "" || strings.HasSuffix(name, "/") {
		return a.listMemory(r)
	}
	memory, err := a.memoryOf(r)
	if err != nil {
		return response{}, err
	}
	file, err := memory.Read(r.Context(), r.PathValue("path"))
	return response{stream: func(w http.ResponseWriter) { writeMemoryFile(w, file) }}, memoryError(err)
}

// writeMemoryFile sends a file as a download of plain text, because a model may have written HTML into it.
func writeMemoryFile(w http.ResponseWriter, file journal.MemoryFile) {
	header := w.Header()
	header.Set("ETag", strconv.Quote(file.Version))
	if file.RunID != "" {
		header.Set("Psych-Run", file.RunID)
	}
	if len(file.Labels) > 0 {
		header.Set("Psych-Labels", strings.Join(memories.LabelNames(file.Labels), ", "))
	}
	writeContent(w, "text/plain; charset=utf-8", "attachment", path.Base(file.Path), file.Content)
}

func (a *API) replaceMemoryFile(r request) (response, error) {
	memory, err := a.memoryOf(r, "clear_labels")
	if err != nil {
		return response{}, err
	}
	clearLabels := r.URL.Query().Get("clear_labels")
	if clearLabels != "" && clearLabels != "true" && clearLabels != "false" {
		return response{}, invalid("clear_labels must be true or false")
	}
	content, err := r.readBody(memories.MaxFileBytes)
	if err != nil {
		return response{}, err
	}
	file, err := memory.Replace(r.Context(), r.PathValue("path"), content, psych.MemoryOptions{IfVersion: r.memoryVersion(), ClearLabels: clearLabels == "true"})
	return response{body: file, etag: strconv.Quote(file.Version)}, memoryError(err)
}

func (a *API) deleteMemoryFile(r request) (response, error) {
	memory, err := a.memoryOf(r)
	if err == nil {
		err = memory.Delete(r.Context(), r.PathValue("path"), r.memoryVersion())
	}
	return response{body: struct{}{}}, memoryError(err)
}
