package office

import (
	"bufio"
	"encoding/xml"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

const (
	// maxDepth limits the nesting of elements, and so the recursion of every walk.
	maxDepth      = 256
	maxAttributes = 256
	maxSetting    = 255
	// maxToken limits the bytes of one tag or text.
	maxToken = 1 << 20
	// tokenCopies is the decoder's memory for each byte of a tag that consists of empty attributes.
	tokenCopies = 32
	// nodeBytes and attributeBytes are the memory for a node and for an attribute, apart from their strings.
	nodeBytes      = 128
	attributeBytes = 48
)

// node is an XML element. Names have no namespace, so the strict and transitional forms of a format read alike.
// A nil node acts as an empty element, which lets calls be chained.
type node struct {
	name       string
	attributes []attribute
	children   []*node
	data       []byte
}

// attribute is an attribute of a node. The name of one that refers to a link has the prefix "r:", as in "r:id".
type attribute struct{ name, value string }

func (n *node) attr(name string) string {
	if n != nil {
		for _, attribute := range n.attributes {
			if attribute.name == name {
				return attribute.value
			}
		}
	}
	return ""
}

// val returns the attribute in which most properties have their value.
func (n *node) val() string { return n.attr("val") }

// setting returns a value that is an ID, a keyword or a number. It limits the length, because the value of a style is
// examined again for each run.
func (n *node) setting() string {
	return truncate.Bytes(n.val(), maxSetting)
}

// text returns the text directly within n.
func (n *node) text() string {
	if n == nil {
		return ""
	}
	return string(n.data)
}

func (n *node) elements() []*node {
	if n == nil {
		return nil
	}
	return n.children
}

// child follows a path of names, taking the first match at each step. It returns nil if there is none.
func (n *node) child(path ...string) *node {
	for _, name := range path {
		i := slices.IndexFunc(n.elements(), func(child *node) bool { return child.name == name })
		if i < 0 {
			return nil
		}
		n = n.children[i]
	}
	return n
}

// all returns the children that have a name.
func (n *node) all(name string) []*node {
	var found []*node
	for _, child := range n.elements() {
		if child.name == name {
			found = append(found, child)
		}
	}
	return found
}

// descendants returns the outermost elements within n that have one of the names.
func (n *node) descendants(names ...string) []*node {
	var found []*node
	for _, child := range n.elements() {
		if slices.Contains(names, child.name) {
			found = append(found, child)
		} else {
			found = append(found, child.descendants(names...)...)
		}
	}
	return found
}

// words returns all text within n. It separates the texts of different elements with a space.
func (n *node) words() string {
	var words []byte
	var collect func(element *node)
	collect = func(element *node) {
		words = append(append(words, element.data...), ' ')
		for _, child := range element.children {
			collect(child)
		}
	}
	if n != nil {
		collect(n)
	}
	return oneLine(string(words))
}

// isOn reports whether a property such as <w:strike/> is present, and not switched off by its value.
func (n *node) isOn() bool { return n != nil && (n.val() == "" || isTrue(n.val())) }

func isTrue(value string) bool { return value == "1" || value == "true" || value == "on" }

func isFalse(value string) bool { return value == "0" || value == "false" || value == "off" }

// integer parses a number and restricts it to a range. Anything else counts as 0.
func integer(value string, lowest, highest int) int {
	number, _ := strconv.Atoi(strings.TrimSpace(value))
	return min(max(number, lowest), highest)
}

// releaseNodes notes that the nodes which were parsed since r.usage.nodes had the given value are no longer needed.
func (r *reader) releaseNodes(before int) { r.usage.nodes = before }

// rootName returns the name of a part's root element, or "" if the part is missing or damaged. The part can still be parsed
// afterwards.
func (p *part) rootName() string {
	const maxStart = 64 << 10
	if !p.exists() {
		return ""
	}
	source, err := p.reader.entries[p.name].Open()
	if err != nil {
		return ""
	}
	defer func() { _ = source.Close() }()
	decoder := xml.NewDecoder(io.LimitReader(source, maxStart))
	for {
		token, err := decoder.Token()
		if err != nil {
			return ""
		}
		if root, ok := token.(xml.StartElement); ok {
			return root.Name.Local
		}
	}
}

// parse returns the root element of a part. If consume is not nil, it is called for each completed element, and the
// element is left out of the tree if it returns true.
//
// A part can be parsed only once. Otherwise a presentation could list one large slide a million times.
func (p *part) parse(consume func(ancestors []openElement, child *node) bool) (*node, error) {
	r := p.reader
	entry := r.entries[p.name]
	if entry == nil || p.wasRead() || r.err != nil {
		return nil, errDamaged
	}
	r.opened[p.name] = true
	source, err := entry.Open()
	if err != nil {
		return nil, errDamaged
	}
	defer func() { _ = source.Close() }()
	decoderBytes := min(p.size(), maxToken) * tokenCopies
	r.charge(&r.usage.nodes, decoderBytes)
	defer r.charge(&r.usage.nodes, -decoderBytes)

	limited := &io.LimitedReader{R: source}
	decoder := xml.NewDecoder(bufio.NewReader(limited))
	if strings.HasSuffix(p.name, ".vml") { // Excel writes a line break there as in HTML, without an end tag
		decoder.Strict = false
		decoder.AutoClose = []string{"br"}
	}
	tree := &treeBuilder{reader: r, consume: consume, open: []openElement{{node: &node{}}}}
	for r.err == nil {
		limited.N = maxToken
		token, err := decoder.Token()
		switch {
		case limited.N == 0:
			r.fail(errTooComplex)
		case errors.Is(err, io.EOF) && len(tree.open[0].children) == 1:
			return tree.open[0].children[0], nil
		case err != nil:
			return nil, errDamaged
		default:
			tree.add(token)
			r.fail(r.ctx.Err())
		}
	}
	return nil, r.err
}

// treeBuilder turns tokens into nodes.
type treeBuilder struct {
	reader  *reader
	consume func(ancestors []openElement, child *node) bool
	// open holds a node for the whole document, followed by the elements whose end tags are yet to come.
	open []openElement
}

type openElement struct {
	*node
	// usageBefore is the memory for nodes before this one started.
	usageBefore int
}

func (b *treeBuilder) add(token xml.Token) {
	r := b.reader
	current := b.open[len(b.open)-1]
	switch token := token.(type) {
	case xml.StartElement:
		if len(b.open) > maxDepth || len(token.Attr) > maxAttributes {
			r.fail(errTooComplex)
			return
		}
		element, size := newNode(token)
		b.open = append(b.open, openElement{element, r.usage.nodes})
		r.charge(&r.usage.nodes, size)
	case xml.CharData:
		r.charge(&r.usage.nodes, 2*len(token))
		current.data = append(current.data, token...)
	case xml.EndElement:
		b.open = b.open[:len(b.open)-1]
		if current.name == "AlternateContent" {
			for _, child := range chooseAlternative(current.node).elements() {
				b.attach(child)
			}
		} else if !b.attach(current.node) {
			r.releaseNodes(current.usageBefore)
		}
	}
}

// attach adds a completed element to its parent. It returns false if the element was consumed instead.
func (b *treeBuilder) attach(element *node) bool {
	parent := b.open[len(b.open)-1].node
	if b.consume != nil && b.consume(b.open, element) {
		return false
	}
	parent.children = append(parent.children, element)
	return true
}

func newNode(start xml.StartElement) (element *node, size int) {
	element = &node{name: start.Name.Local, attributes: make([]attribute, len(start.Attr))}
	size = nodeBytes + len(element.name)
	for i, attr := range start.Attr {
		name := attr.Name.Local
		if strings.HasSuffix(attr.Name.Space, "/relationships") {
			name = "r:" + name
		}
		element.attributes[i] = attribute{name, attr.Value}
		size += attributeBytes + len(name) + len(attr.Value)
	}
	return element, size
}

// knownExtensions lists the prefixes that Office uses for the extensions that the walks understand: shapes in Word,
// ink, equations on slides, newer charts, form controls and VML.
var knownExtensions = []string{"wps", "wpg", "wpc", "wpi", "w14", "p14", "a14", "cx", "cx1", "cx2", "cx4", "x14", "v"}

// chooseAlternative selects one form of content that a file stores in several, such as a text box and its copy for older
// programs. Reading all forms would repeat the text.
func chooseAlternative(alternatives *node) *node {
	for _, choice := range alternatives.all("Choice") {
		if slices.Contains(knownExtensions, choice.attr("Requires")) {
			return choice
		}
	}
	if fallback := alternatives.child("Fallback"); len(fallback.elements()) > 0 {
		return fallback
	}
	return alternatives.child("Choice")
}
