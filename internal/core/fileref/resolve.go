package fileref

import (
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// maxRefs limits the references of one call.
const maxRefs = 100

// Forms returns the forms in which the agent of a Spec can send files to a server that has send_files. takesPaths means
// that the server is a sandboxed process. Sending a file reveals it, so an agent without read_file gets no form.
func Forms(agent *spec.Spec, takesPaths bool) []string {
	switch {
	case agent.FileTools != nil && !slices.Contains(agent.FileTools, toolkind.ReadFile):
		return nil
	case takesPaths:
		return []string{Path, Base64, DataURI}
	default:
		return []string{Base64, DataURI}
	}
}

// Resolve returns the file of each reference in arguments, without its content. files holds the conversation's files.
//
// It fails if the arguments have no reference, but a file's bare path. A lenient server would decode that path as base64,
// and report success for a damaged attachment.
func Resolve(arguments []byte, files []journal.File, forms []string) (sent []journal.File, _ error) {
	refs := Find(arguments)
	if bare := BarePath(arguments, files); bare != "" && len(refs) == 0 {
		refs = []Ref{{Path: bare}}
	}
	total := 0
	for _, ref := range refs {
		i, exists := filetree.Find(files, ref.Path)
		switch {
		case len(forms) == 0:
			return nil, cannotSend(ref.Path, "this agent may not read files")
		case !exists:
			return nil, cannotSend(ref.Path, "it does not exist; list_files shows the files")
		case !slices.Contains(forms, ref.Form):
			spellings := strings.Join(forms, ref.Path+" or ") + ref.Path
			return nil, cannotSend(ref.Path, "the server cannot read that path; write "+spellings+" if the tool takes that form, or else tell the user")
		case total+files[i].Size > filename.MaxFileBytes || len(sent) == maxRefs:
			return nil, cannotSend(ref.Path, fmt.Sprintf("a call can send at most %d files, of %d MiB together", maxRefs, filename.MaxFileBytes>>20))
		}
		file := files[i]
		file.Data = nil
		total += file.Size
		sent = append(sent, file)
	}
	return sent, nil
}

// BarePath returns the first value in arguments that is the path of one of files, without a form, or "".
func BarePath(arguments []byte, files []journal.File) string {
	for ref := range scan(arguments) {
		if _, exists := filetree.Find(files, ref.Path); exists && ref.Form == "" {
			return ref.Path
		}
	}
	return ""
}

// CheckUnchanged fails if one of files has other content than the file with the same path in approved.
func CheckUnchanged(files, approved []journal.File) error {
	for _, file := range files {
		differs := func(other journal.File) bool { return other.Path == file.Path && other.Digest != file.Digest }
		if slices.ContainsFunc(approved, differs) {
			return changed(file.Path)
		}
	}
	return nil
}

// Current returns the entry of files for each element of sent. Unlike those, it has the content if the store keeps contents
// in the records. Current fails if a file has changed or was deleted since [Resolve] returned it.
func Current(sent, files []journal.File) (current []journal.File, _ error) {
	for _, file := range sent {
		i, exists := journal.FindFile(files, file.Path)
		if !exists || files[i].Digest != file.Digest {
			return nil, changed(file.Path)
		}
		current = append(current, files[i])
	}
	return current, nil
}

func changed(path string) error {
	return cannotSend(path, "it changed while the call waited; a new call can send the new content")
}

func cannotSend(path, why string) error {
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf("the call was not made: cannot send %.200q: %s", path, why), nil)
}
