package content

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/model"
)

// Office is the text of a Word, Excel or PowerPoint file.
type Office struct {
	Text []byte
	// Warning is set if what the text lacks may change its meaning, as in "not shown: 1 embedded object".
	Warning string
	// NoteBytes is the length of the notes at the end of Text, which say what it lacks.
	NoteBytes int
	// Truncated means that the file has more text than can be read.
	Truncated bool
}

const incompletePrefix = "\n[This text is incomplete; "

// IncompleteNote returns the line with which read_file ends each part of a text that has a Warning, or "".
func (o Office) IncompleteNote() string {
	if o.Warning == "" {
		return ""
	}
	return incompletePrefix + o.Warning + "]"
}

// IncompleteWarning returns the Warning of a text that ends with an [Office.IncompleteNote] or a [DamageNote], or "".
func IncompleteWarning(text string) string {
	const maxNote = 1 << 10
	end := text[max(len(text)-maxNote, 0):]
	lastLine := end[max(strings.LastIndexByte(end, '\n'), 0):]
	if warning, found := strings.CutPrefix(lastLine, incompletePrefix); found {
		return strings.TrimSuffix(warning, "]")
	}
	return ""
}

// ReadOffice returns the text of a Word, Excel or PowerPoint file. It charges its work to the context's memory account,
// where the text stays charged. Unless ctx is done, an error describes the file, as in "it is damaged".
//
// Package document/office sets it, so that a program without that import does not link the reader.
var ReadOffice func(ctx context.Context, data []byte) (Office, error)

// MaxOfficeUnpacked limits the total size of the entries of a file that [ReadOffice] reads.
const MaxOfficeUnpacked = 64 << 20

// ErrNoOffice is the error of [OfficeText] in a program that lacks [ReadOffice].
var ErrNoOffice = errors.New(`this program cannot read Office files; add the import _ "github.com/psych-systems/psych-go/document/office"`)

// IsOffice reports whether a media type is that of a Word, Excel or PowerPoint file.
func IsOffice(mediaType string) bool {
	return strings.HasPrefix(mediaType, "application/vnd.openxmlformats-officedocument.")
}

// officeResult is a cached result of [ReadOffice].
type officeResult struct {
	office Office
	err    error
}

// OfficeText is [ReadOffice] with a cache, because every request of a conversation repeats its attachments.
func OfficeText(ctx context.Context, owner membudget.Scope, data []byte) (Office, error) {
	if ReadOffice == nil {
		return Office{}, ErrNoOffice
	}
	key := sha256.Sum256(data)
	cache := membudget.Cache[[sha256.Size]byte, officeResult]{Budget: membudget.From(ctx).Budget()}
	if cached, ok := cache.Get(owner, key); ok {
		return cached.office, cmp.Or(cached.err, membudget.Charge(ctx, int64(len(cached.office.Text))))
	}
	office, err := ReadOffice(ctx, data)
	if ctx.Err() == nil {
		cache.Put(owner, key, officeResult{office, err}, int64(len(office.Text)))
	}
	return office, err
}

// IsCompoundFile reports whether data is in the container format of .doc, .xls and .ppt files. Newer files are stored
// in it too if they have a password.
func IsCompoundFile(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xD0\xCF\x11\xE0\xA1\xB1\x1A\xE1"))
}

// ErrLockedOffice describes a compound file that has the name or the media type of a newer Office file.
var ErrLockedOffice = errors.New("it has a password or an older format; save it as .docx, .xlsx or .pptx without a password")

// OfficeAdvice returns how to save an Office file that has an older format or a password, or "" for any other file.
func OfficeAdvice(part model.Part) string {
	const tooOld = "its format is too old to read; save it as "
	extension := strings.ToLower(path.Ext(part.Name))
	switch {
	case IsCompoundFile(part.Data) && IsOffice(filename.MediaType(extension)):
		return ErrLockedOffice.Error()
	case extension == ".doc", extension == ".xls", extension == ".ppt":
		return tooOld + extension + "x"
	case part.MediaType == "application/msword":
		return tooOld + ".docx"
	case part.MediaType == "application/vnd.ms-excel":
		return tooOld + ".xlsx"
	case part.MediaType == "application/vnd.ms-powerpoint":
		return tooOld + ".pptx"
	}
	return ""
}

// OfficeType returns the media type of a Word, Excel or PowerPoint file, or "" for other data. It rarely has to unpack
// anything, because the main part nearly always has its usual name, which a ZIP archive stores uncompressed.
func OfficeType(data []byte) string {
	if !bytes.HasPrefix(data, []byte("PK\x03\x04")) || !bytes.Contains(data, []byte("[Content_Types].xml")) {
		return ""
	}
	// The archive's directory is at its end, after any embedded file, such as the workbook of a chart.
	last := -1
	extension := ""
	for entry, own := range map[string]string{"word/document": ".docx", "xl/workbook.xml": ".xlsx", "ppt/presentation.xml": ".pptx"} {
		if at := bytes.LastIndex(data, []byte(entry)); at > last {
			last = at
			extension = own
		}
	}
	if extension == "" {
		extension = declaredExtension(data)
	}
	return filename.MediaType(extension)
}

// mainPartType matches the content type of an Office file's main part, with or without macros.
var mainPartType = lazyregexp.New(`[.-](word|spreadsheet|excel|presentation|powerpoint)[\w.]*\.main\+xml`)

// declaredExtension returns the extension that fits the main part in an archive's list of content types, or "".
func declaredExtension(data []byte) string {
	const maxEntries = 10_000
	const maxListBytes = 1 << 20
	if bytes.Count(data, []byte("PK\x01\x02")) > maxEntries {
		return ""
	}
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return ""
	}
	index := slices.IndexFunc(archive.File, func(entry *zip.File) bool { return entry.Name == "[Content_Types].xml" })
	if index < 0 {
		return ""
	}
	entry, err := archive.File[index].Open()
	if err != nil {
		return ""
	}
	defer func() { _ = entry.Close() }()
	list, _ := io.ReadAll(io.LimitReader(entry, maxListBytes)) // the reader reports a damaged file
	match := mainPartType.FindStringSubmatch(string(list))
	if match == nil {
		return ""
	}
	switch match[1] {
	case "word":
		return ".docx"
	case "spreadsheet", "excel":
		return ".xlsx"
	default:
		return ".pptx"
	}
}
