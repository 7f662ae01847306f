package mcpwire

import (
	"context"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

const (
	// maxPages limits the pages of one tool list, so that a server whose pagination never ends causes an error.
	maxPages = 1000
	// maxFetches limits the fetches of a list that keeps changing during pagination.
	maxFetches = 3
	// allPages is the argument of [Session.fetchPages] for a whole list.
	allPages = -1
	// uncomparedTTL is the longest TTL of a new list whose pages could not be compared, in milliseconds.
	uncomparedTTL int64 = 5000
	// deliveryTime is reserved for parsing a list, and for passing it to a turn that waits only briefly.
	deliveryTime = 250 * time.Millisecond
)

// fetch returns all pages of the tool list. If the list changes between two pages, the server may reject the old cursor,
// or the pages may not fit together. fetch then starts again, and finally settles for what it gets.
func (s *Session) fetch(ctx context.Context, credential string) (*listing, *Fault) {
	for attempt := 1; ; attempt++ {
		startedAt := time.Now()
		l, fault := s.fetchPages(ctx, credential, allPages, attempt > 1)
		isLast := attempt == maxFetches
		switch {
		case fault != nil:
			cursorRejected := l.responses > 0 && fault.Class != ClassMalformed && isRejection(fault)
			if isLast || !cursorRejected {
				return l, fault
			}
		case l.responses < 2 || s.isKnown(l):
			return l, nil
		case isLast:
			l.cacheBriefly()
			return l, nil
		case !s.changedBetweenPages(ctx, credential, l, time.Since(startedAt)):
			return l, nil
		}
	}
}

// WantListBy implements [toolcall.Hurried].
func (s *Session) WantListBy(by time.Time) { s.listWantedBy.Store(&by) }

// isKnown reports whether l has the same pages as the session's last list, or as one that another session has compared.
func (s *Session) isKnown(l *listing) bool {
	digest := l.rawDigest()
	if last := s.lastList.Load(); last != nil && last.rawDigest == digest {
		return true
	}
	return s.options.Lists.wasCompared(comparedList{s.options.URL, digest})
}

// cacheBriefly shortens the TTL of a list whose pages may not fit together, so that the next fetch soon confirms or corrects it.
func (l *listing) cacheBriefly() {
	if l.ttl == nil || *l.ttl > uncomparedTTL {
		l.ttl = new(uncomparedTTL)
	}
}

// changedBetweenPages reports whether the pages of l seem to belong to different versions of the list.
//
// Most cursors are offsets. If a tool is removed from a page that has been fetched, a tool of the next page moves up and is
// never seen, and nothing in the responses shows that. So all pages but the last are fetched again and compared. That is
// needed only for a new list, and not at each refresh. took is how long the pages of l have taken.
func (s *Session) changedBetweenPages(ctx context.Context, credential string, l *listing, took time.Duration) bool {
	if l.spansSessions || l.repeatsTool() {
		return true
	}
	// The list is probably right. So if the comparison fails or is slow, the list is used, and is not late.
	if deadline, ok := ctx.Deadline(); ok {
		limited, cancel := context.WithTimeout(ctx, time.Until(deadline)/4)
		defer cancel()
		ctx = limited
	}
	if by := s.listWantedBy.Load(); by != nil && time.Now().Before(*by) {
		left := time.Until(*by) - deliveryTime
		if expected := took - took/time.Duration(l.responses); expected >= left {
			l.cacheBriefly()
			return false
		}
		limited, cancel := context.WithTimeout(ctx, left)
		defer cancel()
		ctx = limited
	}
	defer membudget.Mark(ctx)()
	again, fault := s.fetchPages(ctx, credential, l.responses-1, true)
	if fault != nil {
		l.cacheBriefly()
		return false
	}
	if len(again.pages) > len(l.pages) || !slices.EqualFunc(again.pages, l.pages[:len(again.pages)], haveSameNames) {
		return true
	}
	s.options.Lists.noteCompared(comparedList{s.options.URL, l.rawDigest()})
	return false
}

// haveSameNames reports whether two pages name the same tools. Their order and descriptions may differ in each response.
func haveSameNames(a, b []byte) bool { return slices.Equal(sortedNames(a), sortedNames(b)) }

func sortedNames(page []byte) (names []string) {
	for _, name := range gjson.GetBytes(page, "#.name").Array() {
		names = append(names, name.Str)
	}
	slices.Sort(names)
	return names
}

// repeatsTool reports whether two pages have the same definition, as they do if a tool was inserted before it.
func (l *listing) repeatsTool() (repeats bool) {
	pageOf := map[string]int{}
	for number, page := range l.pages {
		_ = rawjson.EachElement(page, func(tool []byte) { // [Session.parse] reports an invalid page
			earlier, seen := pageOf[string(tool)]
			repeats = repeats || (seen && earlier != number)
			pageOf[string(tool)] = number
		})
	}
	return repeats
}

// fetchPages fetches the first count pages of the tool list. If it fails, it also returns the pages before the failure.
// isRepeat means that the same listing has sent requests before.
func (s *Session) fetchPages(ctx context.Context, credential string, count int, isRepeat bool) (*listing, *Fault) {
	l := newListing()
	seen := make(map[string]bool)
	limit := s.options.responseLimit()
	for cursor := []byte(nil); ; {
		request := &Message{Method: methodListTools, Params: s.listParams(cursor), Credential: credential}
		if isRepeat || cursor != nil { // the previous response may have been slow, and the user may have disconnected meanwhile
			if denied := s.options.recheck(ctx, request); denied != nil {
				return l, denied
			}
		}
		reply, fault := s.exchanger.Exchange(ctx, request)
		if fault != nil {
			if fault.Server != nil && fault.Server.Code == codeMethodNotFound && !s.tools && cursor == nil {
				return l, nil
			}
			return l, fault
		}
		if cursor == nil {
			l.label = reply.label
		}
		l.responses++
		l.spansSessions = l.spansSessions || reply.label != l.label
		next, fault := l.add(s.options, reply.Result)
		if fault != nil {
			return l, fault
		}
		if l.size > limit {
			return l, s.options.tooLarge(limit, nil)
		}
		if rawjson.Absent(next) || l.responses == count {
			return l, nil
		}
		if seen[string(next)] || len(seen) >= maxPages {
			return l, s.options.malformed("returned a tool list whose pagination does not end", nil)
		}
		seen[string(next)] = true
		cursor = next
	}
}
