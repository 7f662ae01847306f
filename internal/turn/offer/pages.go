package offer

import (
	"bytes"
	"net/url"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// Page is a user interface that a server provides for one of its tools (MCP Apps). The tool gives the page's URI in
// _meta.ui.resourceUri.
type Page struct {
	// Public is the URI by which a client knows the page. It equals URI unless another server uses that URI too.
	Public string
	// Server is the alias of the server that provides the page, and URI is the page's URI on that server.
	Server, URI string
}

// qualifiedPrefix starts the URI that a client is given for a page whose own URI is ambiguous. The server's alias and
// the escaped original URI follow, as in ui://psych.gateway/shop/ui:%2F%2Fapp%2Findex.html.
const qualifiedPrefix = "ui://psych.gateway/"

func (p Page) qualified() string { return qualifiedPrefix + p.Server + "/" + url.PathEscape(p.URI) }

// Pages returns the distinct pages of the callable tools.
func (o *Offer) Pages() (pages []Page) {
	seen := map[Page]bool{}
	users := map[string]int{}
	for _, server := range o.servers {
		for _, tool := range server.allTools() {
			if !bytes.Contains(tool.GetOtherMembers(), []byte("resourceUri")) || !server.offers(tool) {
				continue
			}
			mapPageURIs(rawjson.Member(tool.GetOtherMembers(), "_meta"), func(uri string) string {
				if page := (Page{Public: uri, Server: server.Alias, URI: uri}); !seen[page] {
					pages = append(pages, page)
					seen[page] = true
					users[uri]++
				}
				return uri
			})
		}
	}
	for i, page := range pages {
		if users[page.URI] > 1 || strings.HasPrefix(page.URI, qualifiedPrefix) { // no server may take the URI of another's page
			pages[i].Public = page.qualified()
		}
	}
	return pages
}

// Page returns the page with the URI that a client has requested, and reports whether there is one. It accepts
// [Page.Public], and also the URI that includes the server's alias. Clients get the URI with the alias only while two
// servers use the same URI, but may keep it cached afterwards.
func (o *Offer) Page(uri string) (Page, bool) {
	pages := o.Pages()
	if i := slices.IndexFunc(pages, func(page Page) bool { return page.Public == uri || page.qualified() == uri }); i >= 0 {
		return pages[i], true
	}
	return Page{}, false
}

// renamedPages maps a server's alias and a page's original URI to the URI that clients know the page by
// ([Page.Public]). It has only the pages for which the two URIs differ.
type renamedPages map[[2]string]string

func (o *Offer) renamedPages() renamedPages {
	renamed := renamedPages{}
	for _, page := range o.Pages() {
		if page.Public != page.URI {
			renamed[[2]string{page.Server, page.URI}] = page.Public
		}
	}
	return renamed
}

// apply returns a tool's _meta with the URI of the tool's page replaced by [Page.Public]. alias identifies the tool's
// server.
func (r renamedPages) apply(alias string, meta []byte) []byte {
	if len(r) == 0 {
		return meta
	}
	return mapPageURIs(meta, func(uri string) string {
		if public, renamed := r[[2]string{alias, uri}]; renamed {
			return public
		}
		return uri
	})
}

// mapPageURIs returns a tool's _meta with replace applied to ui.resourceUri and to its deprecated form, "ui/resourceUri".
func mapPageURIs(meta []byte, replace func(uri string) string) []byte {
	inString := func(value []byte) []byte {
		if uri, _ := rawjson.String(value); uri != "" {
			return rawjson.AppendQuoted(nil, replace(uri))
		}
		return value
	}
	meta = rawjson.MapMember(meta, "ui", func(ui []byte) []byte { return rawjson.MapMember(ui, "resourceUri", inString) })
	return rawjson.MapMember(meta, "ui/resourceUri", inString)
}
