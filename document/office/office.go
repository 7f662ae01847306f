// Package office lets a model read Word, Excel and PowerPoint files (.docx, .xlsx and .pptx), as attachments and through
// read_file. Import it for its side effect:
//
//	import _ "github.com/psych-systems/psych-go/document/office"
//
// Without the import, a model gets a placeholder for such a file. The runtime command has the import.
// docs/guides/files.md describes the text and its limits.
package office

// An Office file is a ZIP archive of XML parts, which ECMA-376 specifies. The reader has four layers:
//
//	input    part.go finds the parts and their links, and xml.go parses a part into nodes.
//	formats  word*.go and lists.go, slide*.go, and workbook.go and sheet*.go walk the nodes of one format each.
//	shared   drawing*.go, connectors.go, chart.go, smartart.go, math.go, symbols.go, listlabels.go and number*.go serve all formats.
//	output   markdown.go and table.go build the text, and omitted.go counts what it lacks.
//
// Each walk is a switch on an element's name. One case lists the elements that are known to have no content, and the
// default case calls [reader.unknown]. Markup that no case names therefore leaves a placeholder and causes a warning.
// Properties are read by name instead, because nearly all of them are appearance. The reader implements or marks those
// that decide numbering and visibility.

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/content"
)

func init() { content.ReadOffice = read }

const (
	// maxText limits the text, which can exceed the unpacked size because many cells may share one string.
	maxText = 16 << 20
	// maxBuilt limits the work of building the text.
	maxBuilt = 16 * maxText
	// maxMemory limits the memory for reading one file.
	maxMemory = 512 << 20
	// textCopies is how many copies of a text exist while its buffer grows.
	textCopies = 3
	// mapEntryBytes is the memory that is charged for an entry of a map, apart from its strings.
	mapEntryBytes = 256
)

var (
	errDamaged    = errors.New("it is damaged, or not a Word, Excel or PowerPoint file")
	errTooLarge   = fmt.Errorf("it unpacks to more than %d MiB or %d entries", maxUnpacked>>20, maxEntries)
	errTooComplex = errors.New("its content is too complex to read")
	// errTextFull stops the reading of a file whose text has reached maxText.
	errTextFull = fmt.Errorf("the text exceeds %d MiB", maxText>>20)
)

// reader converts one file. Like a [bufio.Writer], it remembers its first error and then does no further work, so
// the functions that build text return no errors.
type reader struct {
	ctx context.Context
	err error

	entries map[string]*zip.File
	// opened holds the names of the parts that have been read.
	opened map[string]bool
	// isWorkbook reports that the file is an Excel file.
	isWorkbook bool

	text []byte
	// afterItem reports that the text ends with an item of a list.
	afterItem bool
	// hasText reports that the file has text of its own, as opposed to our titles and placeholders.
	hasText bool
	omitted map[omission]int

	usage usage
}

// usage estimates the bytes that a reader holds besides its text.
type usage struct {
	// nodes is for the XML that is being converted.
	nodes int
	// unwritten is for the text that has been built since the last write.
	unwritten int
	// retained is for what is needed until the end, such as styles and shared strings.
	retained int
	// built is the total length of all text that has been built, including any that was built again within other text.
	built int
	// charged is how much has been charged to the memory budget.
	charged int
}

func read(ctx context.Context, data []byte) (result content.Office, err error) {
	account := membudget.From(ctx)
	usedBefore := account.Used()
	defer func() { account.RefundTo(usedBefore + int64(len(result.Text))) }()

	r := &reader{ctx: ctx, opened: map[string]bool{}, omitted: map[omission]int{}}
	r.convert(data)
	if ctx.Err() != nil {
		return content.Office{}, ctx.Err()
	}
	if r.err != nil && !errors.Is(r.err, errTextFull) {
		return content.Office{}, r.err
	}
	return r.result(), nil
}

func (r *reader) convert(data []byte) {
	r.openArchive(data)
	if r.err != nil {
		return
	}
	main := r.part("").linked("officeDocument")
	switch main.rootName() {
	case "document":
		r.document(main)
	case "workbook":
		r.isWorkbook = true
		r.workbook(main)
	case "presentation":
		r.presentation(main)
	default:
		r.fail(errDamaged)
	}
}

// result completes the text with a line about what it lacks.
func (r *reader) result() content.Office {
	text := bytes.TrimRight(bytes.ToValidUTF8(r.text, nil), "\n") // truncation may have split a character
	withoutNotes := len(text) + len("\n")
	if len(text) == 0 {
		text = []byte("[the file has no text]")
		withoutNotes = 0
	}
	var warning string
	if len(r.omitted) > 0 {
		summary := "not shown: " + r.omissions()
		text = fmt.Appendf(text, "\n\n[%s]", summary)
		if r.mayLackContent() {
			warning = summary
		}
	}
	if r.err != nil {
		text = fmt.Appendf(text, "\n[truncated: %v]", r.err)
		warning = r.err.Error()
	}
	text = append(text, '\n')
	return content.Office{Text: text, Warning: warning, NoteBytes: len(text) - withoutNotes, Truncated: r.err != nil}
}

// fail stops the reader, unless err is nil.
func (r *reader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

// charge adds bytes to one of the counters in r.usage, and charges the memory budget if the total has a new peak.
func (r *reader) charge(counter *int, bytes int) {
	const step = 64 << 10
	*counter += bytes
	total := r.usage.nodes + r.usage.unwritten + r.usage.retained + len(r.text)*textCopies
	if r.err != nil || total <= r.usage.charged {
		return
	}
	if total > maxMemory {
		r.fail(errTooComplex)
		return
	}
	r.fail(membudget.Charge(r.ctx, int64(total+step-r.usage.charged)))
	r.usage.charged = total + step
}

// retain accounts for memory that is needed until the file has been read.
func (r *reader) retain(bytes int) { r.charge(&r.usage.retained, bytes) }

// hold accounts for text that is yet to be written, and returns it. Once the reader has failed, it returns "". A small
// file can repeat a long URL or name a million times, so all text that is collected must pass through here.
func (r *reader) hold(text string) string {
	r.charge(&r.usage.unwritten, len(text)*textCopies)
	r.usage.built += len(text)
	if r.usage.built > maxBuilt {
		r.fail(errTooComplex)
	}
	if r.err != nil {
		return ""
	}
	return text
}

// writeText appends to the text, up to its limit.
func (r *reader) writeText(text string) {
	if r.err != nil {
		return
	}
	fits := min(len(text), maxText-len(r.text))
	r.charge(&r.usage.unwritten, fits*textCopies)
	r.text = append(r.text, text[:fits]...)
	r.usage.unwritten = 0
	if fits < len(text) {
		r.fail(errTextFull)
	}
}

// write appends blocks to the text.
func (r *reader) write(blocks ...block) {
	for _, block := range blocks {
		if len(r.text) > 0 {
			r.writeText(block.separator(r.afterItem))
		}
		r.writeText(block.text)
		r.afterItem = block.isItem
	}
}

// writeSection writes blocks under a title such as "[footer]", unless there are none.
func (r *reader) writeSection(title string, blocks []block) {
	if len(blocks) > 0 {
		r.write(block{text: title})
		r.write(blocks...)
	}
}
