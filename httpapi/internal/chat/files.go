package chat

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// attachments decodes the files of the message that starts a Run.
func (a *alignment) attachments(ctx context.Context, m Message) ([]model.Part, error) {
	if m.original != nil {
		return nil, ErrTooLarge
	}
	if len(m.Files) > maxFiles {
		return nil, agentrun.Invalid("the message has more than %d files", maxFiles)
	}
	var parts []model.Part
	total := 0
	for i, file := range m.Files {
		linked, err := a.linkedAttachment(ctx, file.URL)
		if err != nil {
			return nil, err
		}
		part, err := file.decode(linked)
		if err != nil {
			return nil, agentrun.Invalid("file %d of the message: %v", i+1, err)
		}
		total += len(part.Data)
		if total > content.MaxUploadBytes {
			return nil, agentrun.Invalid("the message's files are too large: more than %d bytes", content.MaxUploadBytes)
		}
		parts = append(parts, part)
	}
	return parts, nil
}

// decode returns the file as an attachment. linked is the stored file that f.URL refers to, or the zero Part.
func (f File) decode(linked model.Part) (_ model.Part, err error) {
	data := linked.Data
	if data == nil {
		data, err = f.data()
	}
	if err != nil {
		return model.Part{}, err
	}
	if max(len(f.Name), len(f.MediaType)) > maxName {
		return model.Part{}, fmt.Errorf("its name and media type are limited to %d bytes", maxName)
	}
	return content.Upload(cmp.Or(f.Name, linked.Name), cmp.Or(linked.MediaType, f.MediaType), data)
}

// data decodes the file's content from f.Base64, or else from the data URL in f.URL. If f.MediaType is empty, it sets
// it from that URL.
func (f *File) data() ([]byte, error) {
	encoded := f.Base64
	if encoded == "" {
		rest, isData := strings.CutPrefix(f.URL, "data:")
		header, payload, hasPayload := strings.Cut(rest, ",")
		if !isData || !hasPayload {
			return nil, errors.New("files are not downloaded; send the content, for example in a data: URL")
		}
		mediaType, isBase64 := strings.CutSuffix(header, ";base64")
		f.MediaType = cmp.Or(f.MediaType, mediaType)
		if !isBase64 {
			text, err := url.PathUnescape(payload)
			return []byte(text), err
		}
		encoded = payload
	}
	return base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "=\r\n"))
}

// attachmentLink matches a link from [Service.History], and captures the Run and the file's digest. Without
// http.public_url, a link's origin depends on the address at which the history was loaded, so any origin matches. The link
// is never requested.
var attachmentLink = regexp.MustCompile(`^https?://[^?#]+/v1/runs/(\w+)/parts/([^/]+)$`)

// linkedAttachment returns the file, with its data, behind a link from [Service.History]. A client sends that link back when
// the user edits or regenerates a loaded message. For any other URL, and for a Run outside the caller's thread,
// linkedAttachment returns the zero Part.
func (a *alignment) linkedAttachment(ctx context.Context, link string) (model.Part, error) {
	match := attachmentLink.FindStringSubmatch(link)
	if match == nil || !IsRunID(match[1]) || a.conversation == "" {
		return model.Part{}, nil
	}
	run, err := a.find(ctx, match[1])
	if run == nil {
		return model.Part{}, err
	}
	part, err := a.findAttachment(ctx, run.RunID, match[2])
	if part.Digest == "" {
		return model.Part{}, err
	}
	part.Data, err = a.Runs().PartData(ctx, part)
	return part, err
}

// findAttachment returns the description of a file that the user has sent to a Run, or the zero Part. It ignores the files
// of tool results, which would lose their labels if they became attachments on another branch.
func (s Service) findAttachment(ctx context.Context, run, digest string) (model.Part, error) {
	for record, err := range s.Runs().Records(ctx, run, 0, journal.DetailAbridged) {
		if err != nil {
			return model.Part{}, runstore.Failure(err)
		}
		if kind := record.Entry.Type(); kind != journal.TypeRunStarted && kind != journal.TypeMessageReceived {
			continue
		}
		for _, part := range runlog.Parts(record) {
			if part.Digest == digest {
				return part, nil
			}
		}
	}
	return model.Part{}, nil
}

// missedFiles counts the files that an abridged request has between the last message that the conversation knows and the
// new one. A client has such messages if, for example, their own requests were rejected. The model will not see those files,
// so the new Run gets a warning.
func (a *alignment) missedFiles(ctx context.Context) (missed int, _ error) {
	const maxLookups = 20 // all messages before that many unknown ones count as unknown too
	if !a.abridged {
		return 0, nil
	}
	lookups := 0
	for i, m := range slices.Backward(a.Messages[:a.last]) {
		if a.anchor != nil && a.anchor.message == i {
			break
		}
		if m.Role != model.RoleUser {
			continue
		}
		if kind, _ := m.storedAs(); kind != 0 {
			break
		}
		if lookups < maxLookups {
			lookups++
			runs, err := a.search(ctx, labelMessage, a.labels[i], 1)
			if err != nil || len(runs) > 0 {
				return missed, err
			}
		}
		missed += len(m.Files)
	}
	return missed, nil
}
