package office

import (
	"archive/zip"
	"bytes"
	"net/url"
	"path"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/content"
)

const (
	// maxUnpacked limits the total size of a file's entries.
	maxUnpacked = content.MaxOfficeUnpacked
	maxEntries  = 10_000
)

// openArchive lists the entries of the file, and checks their limits.
func (r *reader) openArchive(data []byte) {
	const entrySignature = "PK\x01\x02"
	const entryBytes = 512
	if content.IsCompoundFile(data) {
		r.fail(content.ErrLockedOffice)
		return
	}
	r.retain(bytes.Count(data, []byte(entrySignature)) * entryBytes)
	if r.err != nil {
		return
	}
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		r.fail(errDamaged)
		return
	}
	r.entries = map[string]*zip.File{}
	var unpacked uint64
	for _, entry := range archive.File {
		// The declared size can be trusted, because package zip fails if an entry is longer.
		unpacked += min(entry.UncompressedSize64, maxUnpacked+1)
		if unpacked > maxUnpacked || len(archive.File) > maxEntries {
			r.fail(errTooLarge)
			return
		}
		name := partName(entry.Name)
		if r.entries[name] != nil { // another program might show the other entry
			r.fail(errDamaged)
			return
		}
		r.entries[name] = entry
	}
}

// partName normalizes the name of an entry, or the target of a link.
func partName(name string) string {
	if unescaped, err := url.PathUnescape(name); err == nil {
		name = unescaped
	}
	return strings.ToLower(strings.TrimPrefix(strings.ReplaceAll(name, `\`, "/"), "/"))
}

// part is an XML entry of the archive, such as "ppt/slides/slide1.xml". The entry may be missing.
type part struct {
	reader *reader
	name   string
	// links holds the part's relationships by ID, and ids lists those in their order. Both are read on first use.
	links map[string]link
	ids   []string
}

// link is a relationship from a part to another part or to a URL.
type link struct {
	// kind is the last element of the relationship's type, such as "slide".
	kind       string
	target     string
	isExternal bool
}

// missingPart is a name that no entry has, because names are in lower case.
const missingPart = "Missing"

// part returns the part with the given name. The part "" has the links of the whole file.
func (r *reader) part(name string) *part { return &part{reader: r, name: name} }

func (p *part) exists() bool { return p.reader.entries[p.name] != nil }

func (p *part) wasRead() bool { return p.reader.opened[p.name] }

func (p *part) readLinks() {
	if p.links != nil {
		return
	}
	p.links = map[string]link{}
	directory, file := path.Split(p.name)
	source := p.reader.part(directory + "_rels/" + file + ".rels")
	if !source.exists() {
		return
	}
	source.visit(func(root *node) {
		for _, element := range root.all("Relationship") {
			parsed := link{
				kind:       path.Base(element.attr("Type")),
				target:     element.attr("Target"),
				isExternal: element.attr("TargetMode") == "External",
			}
			if !parsed.isExternal && !path.IsAbs(parsed.target) && !strings.HasPrefix(parsed.target, "#") {
				parsed.target = path.Join(directory, parsed.target)
			}
			id := element.attr("Id")
			p.reader.retain(mapEntryBytes + len(id) + len(element.attr("Type")) + len(parsed.target))
			p.links[id] = parsed
			p.ids = append(p.ids, id)
		}
	})
}

func (p *part) link(id string) link {
	p.readLinks()
	return p.links[id]
}

// follow returns the part to which a link leads.
func (p *part) follow(id string) *part {
	const maxName = 1 << 10
	link := p.link(id)
	if link.target == "" || link.isExternal || len(link.target) > maxName {
		return p.reader.part(missingPart)
	}
	return p.reader.part(partName(link.target))
}

// allLinked returns the parts to which links of one kind lead.
func (p *part) allLinked(kind string) []*part {
	p.readLinks()
	var parts []*part
	for _, id := range p.ids {
		if p.links[id].kind == kind {
			parts = append(parts, p.follow(id))
		}
	}
	return parts
}

// linked returns the first of [part.allLinked], or a missing part.
func (p *part) linked(kind string) *part {
	if parts := p.allLinked(kind); len(parts) > 0 {
		return parts[0]
	}
	return p.reader.part(missingPart)
}

// url returns the URL of a hyperlink, or "" if it leads to a place in the same file.
func (p *part) url(id string) string {
	if link := p.link(id); link.isExternal {
		return link.target
	}
	return ""
}

// visit calls use with the root element of a part without which the rest of the file can still be read. If the part is
// missing or damaged, visit counts it as not shown and returns false.
func (p *part) visit(use func(root *node)) bool {
	r := p.reader
	defer r.releaseNodes(r.usage.nodes)
	root, err := p.parse(nil)
	if err != nil {
		r.omit(damagedPart)
		return false
	}
	use(root)
	return true
}

// visitLinked visits each part of one kind that has not been read yet.
func (p *part) visitLinked(kind string, use func(linked *part, root *node)) {
	for _, linked := range p.allLinked(kind) {
		if !linked.wasRead() {
			linked.visit(func(root *node) { use(linked, root) })
		}
	}
}

// stream reads a part that may be large, and without which the file is damaged. It calls use for each child of the
// element named container and then discards the child. It returns the rest of the tree, or nil if the reader has failed.
func (p *part) stream(container string, use func(child *node)) *node {
	root, err := p.parse(func(ancestors []openElement, child *node) bool {
		if ancestors[len(ancestors)-1].name != container {
			return false
		}
		use(child)
		return true
	})
	p.reader.fail(err)
	return root
}

// require returns the root element of a small part without which the file is damaged.
func (p *part) require() *node {
	root, err := p.parse(nil)
	p.reader.fail(err)
	return root
}

// size returns the unpacked size of a part that exists.
func (p *part) size() int {
	return int(min(p.reader.entries[p.name].UncompressedSize64, maxUnpacked))
}
