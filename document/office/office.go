// Package office lets a model read Word, Excel and PowerPoint files (.docx, .xlsx and .pptx), as attachments and through
// read_file. Import it for its side effect:
//
//	import _ "github.com/psych-systems/psych-go/document/office"
//
// Without the import, a program does not link a spreadsheet library, and a model gets a placeholder for such a file. The
// runtime command has the import. docs/guides/files.md describes the text and its limits.
package office

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/core/content"
)

func init() { content.ReadOffice = read }

const (
	// maxUnpacked limits the total size of a file's entries, and maxEntries their number.
	maxUnpacked, maxEntries = content.MaxOfficeUnpacked, 10_000
	// maxText limits the text, which can exceed the unpacked size because many cells may share one string.
	maxText = 16 << 20
	// maxDepth limits the nesting of XML elements, maxAttributes the attributes of each, and maxToken one tag or text.
	maxDepth, maxAttributes, maxToken = 256, 256, 1 << 20
	// tokenCopies is the memory for each byte of a tag that consists of empty attributes.
	tokenCopies = 32
	// entryCopies is the memory that is charged for each byte of the archive's directory, and textCopies for each of the text.
	entryCopies, textCopies = 8, 3
)

var (
	errDamaged    = errors.New("it is damaged, or not a Word, Excel or PowerPoint file")
	errTooLarge   = fmt.Errorf("it unpacks to more than %d MiB or %d entries", maxUnpacked>>20, maxEntries)
	errTooComplex = errors.New("its content is too complex to read")
	// errTextFull ends the reading of a file whose text has reached maxText.
	errTextFull = errors.New("the text is too long")
)

// reader converts one file.
type reader struct {
	data    []byte
	entries map[string]*zip.File
	// opened holds the entries that have been read.
	opened map[*zip.File]bool
	text   []byte
	lists  lists
	// charged is the length of text that has been charged to the memory budget.
	charged int
	// chargedForTokens is the memory that has been charged for decoding one XML token.
	chargedForTokens int64
}

func read(ctx context.Context, data []byte) (text []byte, err error) {
	account := memory.From(ctx)
	defer func(used int64) {
		if recover() != nil { // the spreadsheet library indexes by numbers from the file
			text, err = nil, errDamaged
		}
		account.RefundTo(used + int64(len(text)))
	}(account.Used())
	r := &reader{data: data, entries: map[string]*zip.File{}, opened: map[*zip.File]bool{}}
	switch err := r.convert(ctx); {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, errTextFull):
		r.text = fmt.Appendf(bytes.ToValidUTF8(r.text, nil), "\n[truncated: the text exceeds %d MiB]", maxText>>20)
	case err != nil:
		return nil, err
	}
	if r.text = bytes.Trim(r.text, "\n"); len(r.text) == 0 {
		return []byte("[the file has no text]"), nil
	}
	return append(bytes.Clone(r.text), '\n'), nil
}

func (r *reader) convert(ctx context.Context) error {
	const directoryEntry, directoryEntryBytes = "PK\x01\x02", 64
	if err := memory.Charge(ctx, int64(bytes.Count(r.data, []byte(directoryEntry)))*directoryEntryBytes*entryCopies); err != nil {
		return err
	}
	archive, err := zip.NewReader(bytes.NewReader(r.data), int64(len(r.data)))
	if err != nil {
		return errDamaged
	}
	var unpacked uint64
	for _, entry := range archive.File { // package zip fails if an entry is longer than it declares
		if unpacked += min(entry.UncompressedSize64, maxUnpacked+1); unpacked > maxUnpacked || len(archive.File) > maxEntries {
			return errTooLarge
		}
		if r.entries[entryKey(entry.Name)] != nil { // the limits must be checked on the entry that the library reads
			return errDamaged
		}
		r.entries[entryKey(entry.Name)] = entry
	}
	links, err := r.links(ctx, "")
	if err != nil {
		return err
	}
	if mains := links.ofKind("officeDocument"); len(mains) == 1 {
		main := mains[0]
		switch dir, _, _ := strings.Cut(main, "/"); dir {
		case "word":
			return r.document(ctx, main)
		case "xl":
			return r.workbook(ctx, main)
		case "ppt":
			return r.presentation(ctx, main)
		}
	}
	return errDamaged
}

func entryKey(name string) string { return strings.ToLower(strings.ReplaceAll(name, `\`, "/")) }

// sizeOf returns the unpacked size of an entry that is within the limit.
func sizeOf(entry *zip.File) int64 { return int64(min(entry.UncompressedSize64, maxUnpacked)) } //nolint:gosec // maxUnpacked fits

// write appends to the text. It returns errTextFull once that has reached its limit.
func (r *reader) write(ctx context.Context, text string) error {
	const step = 256 << 10
	fits := min(len(text), maxText-len(r.text))
	if need := len(r.text) + fits - r.charged; need > 0 {
		if err := memory.Charge(ctx, int64(need+step)*textCopies); err != nil {
			return err
		}
		r.charged += need + step
	}
	if r.text = append(r.text, text[:fits]...); fits < len(text) {
		return errTextFull
	}
	return ctx.Err()
}

// walk calls visit for each token of an XML entry. It fails for an entry that was read before, so that a presentation
// which lists one large slide a million times takes no longer than its size suggests.
func (r *reader) walk(ctx context.Context, name string, visit func(token xml.Token) error) error {
	entry := r.entries[name]
	if entry == nil || r.opened[entry] {
		return errDamaged
	}
	r.opened[entry] = true
	if need := min(sizeOf(entry), maxToken) * tokenCopies; need > r.chargedForTokens {
		if err := memory.Charge(ctx, need-r.chargedForTokens); err != nil {
			return err
		}
		r.chargedForTokens = need
	}
	source, err := entry.Open()
	if err != nil {
		return errDamaged
	}
	defer func() { _ = source.Close() }()
	limited := &io.LimitedReader{R: source}
	for decoder, depth := xml.NewDecoder(limited), 0; ctx.Err() == nil; {
		limited.N = maxToken
		token, err := decoder.Token()
		if limited.N == 0 {
			return errTooComplex
		}
		switch token := token.(type) {
		case xml.StartElement:
			if depth++; depth > maxDepth || len(token.Attr) > maxAttributes {
				return errTooComplex
			}
		case xml.EndElement:
			depth--
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return errDamaged
		} else if err := visit(token); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// eachElement calls visit for the start of each element of an XML entry.
func (r *reader) eachElement(ctx context.Context, name string, visit func(xml.StartElement)) error {
	return r.walk(ctx, name, func(token xml.Token) error {
		if element, ok := token.(xml.StartElement); ok {
			visit(element)
		}
		return nil
	})
}

func attribute(element xml.StartElement, name string) string {
	for _, one := range element.Attr {
		if one.Name.Local == name {
			return one.Value
		}
	}
	return ""
}

// link is a relationship from one entry to another. Its kind is the last element of its type, such as "slide".
type link struct{ id, kind, target string }

type linkList []link

// links returns the relationships of an entry, or those of the whole file for "".
func (r *reader) links(ctx context.Context, from string) (links linkList, err error) {
	dir, file := path.Split(from)
	name := dir + "_rels/" + file + ".rels"
	if r.entries[name] == nil {
		return nil, nil
	}
	err = r.eachElement(ctx, name, func(element xml.StartElement) {
		if target := attribute(element, "Target"); target != "" && attribute(element, "TargetMode") != "External" && len(links) < maxEntries {
			if !path.IsAbs(target) {
				target = path.Join("/", dir, target)
			}
			links = append(links, link{attribute(element, "Id"), path.Base(attribute(element, "Type")), entryKey(target[1:])})
		}
	})
	return links, err
}

func (l linkList) ofKind(kind string) (targets []string) {
	for _, one := range l {
		if one.kind == kind {
			targets = append(targets, one.target)
		}
	}
	return targets
}

// target returns the entry that an element refers to with its attribute r:id, or "".
func (l linkList) target(element xml.StartElement) string {
	for _, one := range element.Attr {
		for i := 0; one.Name.Local == "id" && one.Name.Space != "" && i < len(l); i++ {
			if l[i].id == one.Value {
				return l[i].target
			}
		}
	}
	return ""
}
