package office

import "cmp"

// template is a layout or a master. A slide's placeholders inherit their bullets and their places from its layout, which
// inherits from its master.
type template struct {
	source *part
	root   *node
	// master is nil in a master.
	master *template
	// byIndex and byType hold the styles of the placeholders, including what those inherit.
	byIndex, byType map[string]shapeStyle
	// body is a master's style for the text of placeholders other than titles and footers.
	body shapeStyle
	// isWritten means that the fixed text has been written after a slide.
	isWritten bool
}

// shapeStyle holds what a shape can inherit.
type shapeStyle struct {
	bullets bulletStyles
	// transform is the element with the shape's position and size, or nil.
	transform *node
}

func (s shapeStyle) over(base shapeStyle) shapeStyle {
	return shapeStyle{bullets: s.bullets.over(base.bullets), transform: cmp.Or(s.transform, base.transform)}
}

// ownTransform returns the element with the position and size that a shape, a group or a frame has set itself.
func ownTransform(shape *node) *node {
	return cmp.Or(shape.child("spPr", "xfrm"), shape.child("grpSpPr", "xfrm"), shape.child("xfrm"))
}

// template returns the layout of a slide or the master of a layout, or nil if that is missing or damaged.
func (p *presentationReader) template(from *part, kind string) *template {
	const styleBytes = 1 << 10
	linked := from.allLinked(kind)
	if len(linked) == 0 {
		return nil
	}
	source := linked[0]
	if known, found := p.templates[source.name]; found {
		return known
	}
	p.templates[source.name] = nil
	before := p.usage.nodes
	source.visit(func(root *node) {
		p.retain(p.usage.nodes - before) // a part is parsed only once, so its nodes stay in use
		t := &template{source: source, root: root, byIndex: map[string]shapeStyle{}, byType: map[string]shapeStyle{}}
		t.body.bullets = readBulletStyles(root.child("txStyles", "bodyStyle"))
		if kind == "slideLayout" {
			t.master = p.template(source, "slideMaster")
		}
		for _, shape := range root.descendants("sp") {
			p.retain(styleBytes)
			if p.err == nil {
				t.addPlaceholder(shape)
			}
		}
		p.templates[source.name] = t
	})
	return p.templates[source.name]
}

func (t *template) addPlaceholder(shape *node) {
	_, onSlide := ownProperties(shape)
	placeholder := onSlide.child("ph")
	if placeholder == nil {
		return
	}
	kind := placeholderType(placeholder)
	style := shapeStyle{bullets: readBulletStyles(shape.child("txBody", "lstStyle")), transform: ownTransform(shape)}
	style = style.over(t.baseStyle(kind))
	t.byIndex[placeholder.attr("idx")] = style
	if _, found := t.byType[kind]; !found {
		t.byType[kind] = style
	}
}

// baseStyle returns what the template's own placeholders of one type inherit.
func (t *template) baseStyle(kind string) shapeStyle {
	switch {
	case t.master != nil:
		return t.master.styleOfType(kind)
	case kind == "body":
		return t.body
	}
	return shapeStyle{}
}

func (t *template) styleOfType(kind string) shapeStyle {
	if style, found := t.byType[kind]; found {
		return style
	}
	return t.baseStyle(kind)
}

// inherited returns the style that a slide's placeholder inherits from its layout. Both t and placeholder may be nil.
func (t *template) inherited(placeholder *node) shapeStyle {
	if t == nil || placeholder == nil {
		return shapeStyle{}
	}
	index := placeholder.attr("idx")
	if style, found := t.byIndex[index]; found && index != "" {
		return style
	}
	if index != "" { // the layout no longer has this placeholder, so none of its others applies
		return t.baseStyle(placeholderType(placeholder))
	}
	return t.styleOfType(placeholderType(placeholder))
}

// placeholderType returns the type of the master's placeholder from which a placeholder inherits.
func placeholderType(placeholder *node) string {
	switch kind := placeholder.attr("type"); kind {
	case "title", "ctrTitle":
		return "title"
	case "dt", "ftr", "hdr", "sldNum":
		return kind
	}
	return "body"
}

// writeTemplate writes the fixed text of a layout and its master, such as "Confidential". That text is on every slide
// with the layout, but is written only after the first. The prompts of placeholders are not on any slide.
func (p *presentationReader) writeTemplate(t *template) {
	if t == nil || t.isWritten {
		return
	}
	t.isWritten = true
	d := &drawingReader{reader: p.reader, part: t.source}
	var blocks []block
	for _, shape := range t.root.descendants("sp", "pic", "graphicFrame") {
		_, onSlide := ownProperties(shape)
		isDecoration := shape.name == "sp" && shape.child("txBody").words() == ""
		if onSlide.child("ph") == nil && !isDecoration {
			blocks = append(blocks, d.shape(shape, shapeInfo{})...)
		}
	}
	p.writeSection("[on all slides with this layout]", blocks)
	if !isFalse(t.root.attr("showMasterSp")) {
		p.writeTemplate(t.master)
	}
}
