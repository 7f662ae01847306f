// Package content prepares content parts for the journal.
package content

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/charset"
	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/model"
)

// Binary returns an image or file part. The type detected from an image's bytes wins over
// the declared one, because providers reject a mismatch. The type keeps a declared charset that the text needs, and
// the name is normalized.
func Binary(data []byte, mediaType, name, placeholder string) model.Part {
	declared, parameters, _ := mime.ParseMediaType(mediaType)
	detected, _, _ := strings.Cut(http.DetectContentType(data), ";")
	isUndeclared := declared == "" || declared == "application/octet-stream"
	if isUndeclared || (isImage(declared) && isImage(detected)) {
		declared = detected
	}
	if isVague(declared) && !strings.EqualFold(path.Ext(name), ".zip") {
		declared = cmp.Or(OfficeType(data), declared)
	}
	// One NUL makes a CSV file look like binary data, so its name decides if its media type is no help.
	mayBeText := declared == "application/octet-stream" || declared == "application/vnd.ms-excel"
	if byName := filename.MediaType(name); mayBeText && isText(byName) {
		if _, isReadable := Read(declared, data); !isReadable && !IsCompoundFile(data) {
			declared = byName
		}
	}
	if label := parameters["charset"]; label != "" && !strings.EqualFold(label, charset.UTF8) {
		declared = withNeededCharset(declared, label, data)
	}
	part := model.Part{Type: model.PartFile, Data: data, MediaType: declared, Name: filename.Normalize(name)}
	if isImage(declared) {
		part.Type = model.PartImage
	}
	part.Text = cmp.Or(placeholder, fmt.Sprintf("[%s, %s, %d bytes]", part.Type, declared, len(data)))
	return part
}

// withNeededCharset adds a declared charset to a media type, under its standard name, unless that does not decide how data is
// read. An unknown charset is added only if the text is damaged, so that the warning can name it.
func withNeededCharset(mediaType, label string, data []byte) string {
	text, isText := Read(WithCharset(mediaType, label), data)
	switch {
	case isText && text.Encoding == charset.Name(label):
		return WithCharset(mediaType, text.Encoding)
	case isText && text.Damaged && text.UnknownLabel != "" && charset.Name(safeLabel(label)) == "":
		return WithCharset(mediaType, safeLabel(label))
	default:
		return mediaType
	}
}

// isVague reports whether a media type is one that clients also declare for Office files.
func isVague(mediaType string) bool {
	return mediaType == "application/zip" || mediaType == "application/x-zip-compressed" || mediaType == "application/msword" ||
		strings.HasPrefix(mediaType, "application/vnd.ms-")
}

func isText(mediaType string) bool {
	return strings.HasPrefix(mediaType, "text/") || mediaType == "application/json"
}

func isImage(mediaType string) bool { return strings.HasPrefix(mediaType, "image/") }

// Normalize validates and copies parts that a user or a host tool supplied.
func Normalize(parts []model.Part) ([]model.Part, error) {
	parts = slices.Clone(parts)
	for i, part := range parts {
		switch {
		case part.Type == model.PartText && part.Text != "":
			parts[i] = model.Part{Type: model.PartText, Text: part.Text}
		case (part.Type == model.PartImage || part.Type == model.PartFile) && len(part.Data) > 0:
			parts[i] = Binary(slices.Clone(part.Data), part.MediaType, part.Name, part.Text)
		default:
			return nil, failure.New(failure.KindInvalidArguments,
				fmt.Sprintf("content part %d must be text, an image or a file, and must not be empty", i+1), nil)
		}
	}
	return parts, nil
}

// WithDigests returns a copy of parts with Digest set on each part that has binary data. The same data has a
// different digest in every tenant, so tenants share no stored content.
func WithDigests(tenant string, parts []model.Part) []model.Part {
	parts = slices.Clone(parts)
	for i, part := range parts {
		if len(part.Data) > 0 {
			parts[i].Digest = Digest(tenant, part.Data)
		}
	}
	return parts
}

// Digest returns the digest under which a tenant's image or file is stored.
func Digest(tenant string, data []byte) string {
	hash := sha256.New()
	hash.Write(stable.Format("%q", tenant))
	hash.Write(data)
	// The prefix prevents collisions with the store's other documents, which are named by the plain hash
	// of text that a tenant can choose.
	return "part-" + hex.EncodeToString(hash.Sum(nil))
}

// Text returns the plain rendering of parts, with a [Placeholder] for each image or file.
func Text(parts []model.Part) string {
	lines := make([]string, len(parts))
	for i, part := range parts {
		lines[i] = part.Text
		if part.Type == model.PartImage || part.Type == model.PartFile {
			lines[i] = Placeholder(part).Text
		}
	}
	return strings.Join(lines, "\n")
}

// MaxUploadBytes limits the total size of the files that are uploaded with one input.
const MaxUploadBytes = 20 << 20

// Upload validates a file from a user and returns its part. An empty mediaType is detected
// from data.
func Upload(name, mediaType string, data []byte) (model.Part, error) {
	if len(data) == 0 {
		return model.Part{}, errors.New("the data is empty")
	}
	if parsed, _, err := mime.ParseMediaType(mediaType); mediaType != "" && (err != nil || !strings.Contains(parsed, "/")) {
		return model.Part{}, fmt.Errorf("%q is not a media type such as image/png", mediaType)
	}
	return Binary(data, mediaType, name, ""), nil
}
