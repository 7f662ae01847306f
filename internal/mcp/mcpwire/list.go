package mcpwire

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strconv"

	"github.com/tidwall/gjson"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// ListTools fetches all pages of the server's tool list. The response size limit applies to the pages together.
// previousEtag is the Etag of the list that the caller already has, or "". If the definitions are the same as in that
// list, in any order or formatting, the result is marked unchanged and has no tools. Invalid tools are logged and
// skipped, app-only tools are hidden, and equal duplicates count once.
//
// Some servers encode an empty list as null, so a missing tools array normally counts as empty. But a broken response
// looks the same, and must not silently remove tools. So if the list of previousEtag had tools that would now
// disappear, ListTools returns an error instead. It does the same if the new list has tools and none is valid.
//
// It fails with failure.McpProtocolError, failure.McpResponseTooLarge, failure.McpServerUnreachable or as
// Options.Authorize does.
func (s *Session) ListTools(ctx context.Context, credential, previousEtag string) (*messages.Listing, error) {
	account := s.options.tenant.Sibling("")
	defer account.Close()
	ctx = membudget.With(ctx, account)
	listing, fault := s.list(ctx, credential, previousEtag)
	switch {
	case fault == nil:
		return listing, nil
	case errors.Is(fault, toolcall.ErrMalformedList):
		s.options.Logger.Warn("ignoring a malformed tool list", zap.String("server", s.options.Server), zap.Error(fault))
	case fault.kind() == failure.KindDeadlineExceeded && s.mayWorkInOlderRevision():
		fault.failure = failure.New(fault.kind(), fault.Error(), errors.Join(fault.failure, toolcall.ErrRevisionMayHang))
	}
	return nil, fault
}

// mayWorkInOlderRevision reports whether the session has never listed its tools in revision 2026-07-28, and an older revision
// has not been tried.
func (s *Session) mayWorkInOlderRevision() bool {
	known := s.options.KnownVersion
	triedOlder := isSupportedVersion(known) && known < version20260728
	return s.modern && !triedOlder && s.lastList.Load() == nil
}

// list fetches and parses all pages.
func (s *Session) list(ctx context.Context, credential, previousEtag string) (listing *messages.Listing, fault *Fault) {
	l, fault := s.fetchInitialized(ctx, credential)
	if fault != nil {
		return nil, fault
	}
	listing = &messages.Listing{Etag: previousEtag, Unchanged: true, CacheScope: l.cacheScope, TtlMs: l.ttl}
	// The session remembers the digest of the raw pages that it parsed last, together with the etag that they produced.
	// If the server has sent the same bytes and the caller has that etag, the list is unchanged and need not be parsed.
	if s.params.hasEtag(l.rawDigest() + previousEtag) {
		s.noteUnchangedClasses(l.label)
		return listing, nil
	}
	l.replaces = previousEtag
	read, fault := s.readTools(l)
	if fault != nil {
		return nil, fault
	}
	if read.etag == previousEtag {
		return listing, nil
	}
	listing.Etag = read.etag
	listing.Unchanged = false
	listing.Tools = read.tools
	if s.options.Apps {
		listing.AppTools = read.appTools
	}
	listing.SkippedTools = read.skipped
	return listing, nil
}

// listing holds the pages of a tool list as the server sent them, before their tools are parsed.
type listing struct {
	pages      [][]byte // the raw tools arrays
	digest     hash.Hash
	cacheScope string
	ttl        *int64
	size       int64
	// missingArray is true if any page had a null or missing tools array. Such a page counts as empty, but may be a
	// sign of a broken server; see [Session.checkReplacement].
	missingArray bool
	// replaces is the etag of the caller's current tool list, or "" if the caller has none.
	replaces string
	// label is that of the Streamable HTTP session that sent the first page, or "".
	label string
	// responses counts the pages, including those without a tools array. spansSessions is true if the session was replaced
	// between two of them.
	responses     int
	spansSessions bool
}

func newListing() *listing { return &listing{digest: sha256.New()} }

// rawDigest returns the SHA-256 hash of the pages' raw tools arrays. Unlike an etag, it changes with order and
// formatting.
func (l *listing) rawDigest() string { return hex.EncodeToString(l.digest.Sum(nil)) }

func (s *Session) listParams(cursor []byte) []byte {
	if s.meta == nil && cursor == nil {
		return nil
	}
	b := []byte{'{'}
	if s.meta != nil {
		b = rawjson.AppendMember(b, "_meta", s.meta)
	}
	if cursor != nil {
		b = rawjson.AppendMember(b, "cursor", cursor)
	}
	return append(b, '}')
}

// add appends the result of one tools/list request to l. It returns the result's nextCursor as raw JSON, which is nil
// or null on the last page.
func (l *listing) add(o *Options, result []byte) (next []byte, fault *Fault) {
	var tools, ttl, scope []byte
	unknown := false
	err := rawjson.EachMember(result, func(name, value []byte) {
		switch string(name) {
		case "tools":
			tools = value
		case "nextCursor":
			next = value
		case "ttlMs":
			ttl = value
		case "cacheScope":
			scope = value
		case "_meta", "resultType":
		default:
			unknown = true
		}
	})
	notAnArray := rawjson.FirstByte(tools) != '[' && !rawjson.Absent(tools)
	// A result with unknown members and no tools member is probably not a tool list at all.
	notAList := tools == nil && unknown
	if err != nil || notAnArray || notAList {
		return nil, o.malformed(noToolsArray, errors.Join(toolcall.ErrMalformedList, err))
	}
	if !rawjson.Absent(next) {
		cursor, ok := rawjson.String(next)
		if !ok {
			return nil, o.malformed("returned a tool list whose cursor is not a string", nil)
		}
		if cursor == "" {
			next = nil // some servers mark the last page this way
		}
	}
	first := len(l.pages) == 0
	l.mergeCacheHints(first, ttl, scope)
	l.size += int64(len(result))
	if rawjson.Absent(tools) {
		l.missingArray = true
	} else {
		l.pages = append(l.pages, tools)
		_, _ = l.digest.Write(tools)
	}
	return next, nil
}

const noToolsArray = "returned a tool list without a valid tools array"

// acceptedList summarizes the last tool list that a session accepted, so that [Session.checkReplacement] can compare
// the next one with it. tools is its number of tools.
type acceptedList struct {
	etag, rawDigest          string
	missingArray, allInvalid bool
	tools                    int
}

// checkReplacement returns a fault if a newly fetched tool list looks broken and would replace a list that had tools. l
// holds the fetched pages, and list holds the tools parsed from them.
//
// A list looks broken if a page has no tools array, or if every tool is invalid. That is tolerated in a server's first
// list. In a later list, a malfunction is more likely than a removal of the tools, and the fault lets the caller keep
// the previous list.
func (s *Session) checkReplacement(l *listing, list *toolList) *Fault {
	last := cmp.Or(s.lastList.Load(), &acceptedList{})
	// Some servers always end their list with a page that has no tools array. Such a page is therefore suspicious in
	// only two cases: no tools are left, or the previous list was longer and had no such page.
	newlyShorter := !last.missingArray && len(list.tools) < last.tools
	switch {
	case l.replaces == "" || l.replaces == toolcall.EmptyListEtag || l.replaces == list.etag || last.allInvalid:
		return nil
	case l.missingArray && len(list.tools) > 0 && s.lastList.CompareAndSwap(nil, &acceptedList{missingArray: true}):
		// A page had no tools array, and this session has not listed before, so it has no tool count to compare with.
		// Report the problem once. If the next fetch looks the same, it is accepted.
		return s.options.malformed(noToolsArray, toolcall.ErrMalformedList)
	case l.missingArray && (newlyShorter || len(list.tools) == 0):
		return s.options.malformed(noToolsArray, toolcall.ErrMalformedList)
	case list.allInvalid():
		return s.options.malformed("returned a tool list in which no tool is valid", toolcall.ErrMalformedList)
	default:
		return nil
	}
}

// These are the values of a tool list's cacheScope member, which indicates whether the list is the same for all users.
// Other values are ignored.
const (
	scopePublic  = "public"
	scopePrivate = "private"
)

// maxTTL is the maximum for a tool list's lifetime and a task's poll interval, in milliseconds. A larger number from a
// server is reduced to maxTTL, so that it fits in an int64.
const maxTTL = 1 << 50

// milliseconds parses a JSON number of milliseconds, such as a tool list's ttlMs, and clamps it to ±maxTTL. It accepts
// a float, which some servers send.
func milliseconds(text []byte) (ms int64, isNumber bool) {
	if len(text) == 0 || (text[0] != '-' && (text[0] < '0' || text[0] > '9')) {
		return 0, false
	}
	number, err := strconv.ParseFloat(string(text), 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0, false
	}
	return int64(max(-maxTTL, min(number, maxTTL))), true
}

// mergeCacheHints combines the ttlMs and cacheScope members of one page with those of the earlier pages; first is true
// if there are none. The whole list gets the shortest TTL of any page. It is private if any page is, and public only if
// all pages are.
func (l *listing) mergeCacheHints(first bool, ttl, scope []byte) {
	if ms, isNumber := milliseconds(ttl); isNumber {
		ms = max(ms, 0)
		if l.ttl == nil || ms < *l.ttl {
			l.ttl = &ms
		}
	}
	text, _ := rawjson.String(scope)
	switch {
	case text == scopePrivate || l.cacheScope == scopePrivate:
		l.cacheScope = scopePrivate
	case text == scopePublic && (first || l.cacheScope == scopePublic):
		l.cacheScope = scopePublic
	default:
		l.cacheScope = ""
	}
}

// readTools parses and validates the pages of a fetch, and returns the tools. It also records what later calls need to
// know about them: which arguments are copied into headers, and which tools support tasks. If the server marked the
// list as public and another session has already parsed the same bytes, readTools reuses that result.
func (s *Session) readTools(l *listing) (list *toolList, fault *Fault) {
	name := listKey{l.rawDigest(), s.modern}
	public := l.cacheScope == scopePublic
	if public {
		list = s.options.Lists.find(name)
	}
	if list == nil {
		if list, fault = s.parse(l.pages); fault != nil {
			return nil, fault
		}
	}
	fault = s.checkReplacement(l, list)
	if fault != nil {
		return nil, fault
	}
	s.lastList.Store(&acceptedList{
		etag:         list.etag,
		rawDigest:    name.etag,
		missingArray: l.missingArray,
		allInvalid:   list.allInvalid(),
		tools:        len(list.tools),
	})
	var shared *toolList
	if public {
		list = s.options.Lists.loadOrStore(name, list)
		shared = list
	}
	s.classes.Store(&listedClasses{label: l.label, byName: list.classes})
	s.taskSupport.Store(new(list.taskSupport))
	s.params.set(name.etag+list.etag, list.bindings, shared)
	return list, nil
}

// etagOf returns the etag of a tool list: a hash of the digests of its tool definitions, which are the keys of the map.
// It does not depend on their order or on the map's values.
func etagOf(definitions map[rawjson.Digest]bool) string {
	sum := sha256.New()
	for _, digest := range slices.SortedFunc(maps.Keys(definitions), func(a, b rawjson.Digest) int { return bytes.Compare(a[:], b[:]) }) {
		_, _ = sum.Write(digest[:])
	}
	return hex.EncodeToString(sum.Sum(nil))
}

func (s *Session) parse(pages [][]byte) (*toolList, *Fault) {
	list := &toolList{
		bindings:    map[string][]paramBinding{},
		classes:     map[string]narrow.Class{},
		taskSupport: map[string]string{},
	}
	listed := make(map[rawjson.Digest]bool)
	var hasher rawjson.Hasher
	for _, page := range pages {
		if !json.Valid(page) {
			return nil, s.options.malformed("returned a tool list that is not valid JSON", nil)
		}
		err := rawjson.EachElement(page, func(raw []byte) {
			digest := hasher.OfValid(raw)
			twice := listed[digest]
			listed[digest] = true
			tool, err := readTool(raw)
			forModel, forApp := audienceOf(tool)
			if twice || (!forModel && !forApp) {
				return
			}
			var bound []paramBinding
			if err == nil && s.modern {
				bound, err = bind(tool.GetInputSchema())
			}
			if err != nil {
				if len(list.skipped) < maxSkipped {
					list.skipped = append(list.skipped, fmt.Sprintf("%q: %s", excerpt(tool.GetName()), excerpt(err.Error())))
				}
				s.options.Logger.Warn("skipping invalid tool",
					zap.String("server", s.options.Server), zap.String("tool", excerpt(tool.GetName())), zap.Error(err))
				return
			}
			if len(bound) > 0 {
				list.bindings[tool.GetName()] = bound
			}
			if class := narrow.Class(tool.GetClass()); class != narrow.ReadOnly {
				list.classes[tool.GetName()] = class
			}
			if !s.modern {
				if support := gjson.GetBytes(raw, "execution.taskSupport").Str; support != "" && support != "forbidden" {
					list.taskSupport[tool.GetName()] = support
				}
			}
			if forModel {
				list.tools = append(list.tools, tool)
			} else {
				list.appTools = append(list.appTools, tool)
			}
		})
		if err != nil {
			return nil, s.options.malformed("returned a tool list that is not valid JSON", err)
		}
	}
	compact(list.tools)
	compact(list.appTools)
	list.etag = etagOf(listed)
	return list, nil
}

// compact copies the tools' input schemas into one new buffer. After parsing, each schema is a slice of the raw page
// that it came from, and would keep that whole page in memory for as long as the tool list is cached.
func compact(tools []*messages.Tool) {
	size := 0
	for _, tool := range tools {
		size += len(tool.GetInputSchema())
	}
	buf := make([]byte, 0, size)
	for _, tool := range tools {
		start := len(buf)
		buf = append(buf, tool.GetInputSchema()...)
		tool.InputSchema = buf[start:len(buf):len(buf)]
	}
}

// refreshParams fetches the tool list in order to update what the session knows about calling each tool: s.params, the
// arguments that are copied into headers, and s.taskSupport. It does not return the list.
func (s *Session) refreshParams(ctx context.Context, credential string) *Fault {
	l, fault := s.fetch(ctx, credential)
	if fault != nil {
		return fault
	}
	if last := s.lastList.Load(); last != nil {
		l.replaces = last.etag
	}
	_, fault = s.readTools(l)
	return fault
}
