// Package trust implements trusted(x): it finds out whether a value appears in a trusted source of a conversation.
// docs/reference/rules.md defines the sources, and what counts as a whole value.
//
// The answer is computed from the journal alone, so a Run, an edit and "runtime policy test" agree. A [Reader] replays the
// records of a conversation into an index when a condition first needs it, caches that, and later reads only new records.
package trust

import (
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// kind is the origin of a text.
type kind int

const (
	// typed is what the user wrote, and vouched the successful result of a trusted tool.
	typed kind = iota
	vouched
	// argued holds the arguments of a call. A later result does not vouch for anything in them.
	argued
	// witnessed is the successful result of a trusted tool that another Run of the same tree of sub-agents has received.
	// It vouches for nothing, but it can show that a value existed before any call had it; see [search.isExplained].
	witnessed
	// other is any other result. It only explains where a value came from.
	other
	kinds
)

// keepsText reports whether a text of this kind is searched for whole values. Other texts are searched for skeletons.
func (k kind) keepsText() bool { return k == typed || k == vouched || k == witnessed }

const (
	// maxKindBytes limits the texts of each kind in one ledger, and maxOtherBytes one text of the kind other.
	maxKindBytes, maxOtherBytes = 4 << 20, 256 << 10
	// One unit of cost is bytesPerCost bytes that are inspected, or scannedBytesPerCost bytes of a substring search.
	bytesPerCost, scannedBytesPerCost = 10, 100
	// maxCost ends a search. It exceeds the limit of a condition, which then fails.
	maxCost = 1_000_000
	// gramBytes is the length of the substrings of skeletons that are indexed.
	gramBytes = 3
	// entryBytes, listBytes and postingBytes estimate the memory of an entry, and of a list of the index and its elements.
	entryBytes, listBytes, postingBytes = 96, 48, 6
	// stampBytes is the memory of an entry's stamp.
	stampBytes = 56
	// maxKeyGrowth is how many times longer than a text its skeletons may be before the excess counts toward maxKindBytes.
	maxKeyGrowth = 4
	never        = math.MaxInt
)

type entry struct {
	kind kind
	// tool is set for a result.
	tool string
	// A ledger stores either text or key, which holds the text's skeletons; see [kind.keepsText].
	text, key string
	// offset is where a typed text starts in its message, which may begin with passages that the client retrieved.
	offset int
	stamp  stamp
	// lost marks arguments that are not known.
	lost bool
}

// ledger is an indexed list of the texts of a conversation, in order. It only grows, and is safe for concurrent use.
type ledger struct {
	mu      sync.RWMutex
	entries []entry
	// all lists the entries of each kind, and grams those whose skeletons have a substring with a given hash.
	all   [kinds][]int32
	grams [kinds]map[uint16][]int32
	used  [kinds]int
	// blind is 0, or one more than the number of entries when arguments were first lost or did not fit. No later result vouches.
	blind int
	bytes int
}

func hash(gram string) uint16 {
	return uint16((uint32(gram[0])<<16 | uint32(gram[1])<<8 | uint32(gram[2])) * 0x9e3779b1 >> 16)
}

// keyOf returns the skeletons of an entry's text, and how many bytes the entry counts toward maxKindBytes. size is never
// if the text is lost, or needs more than capacity.
func keyOf(e entry, capacity int) (key string, size int) {
	if e.lost || entryBytes+len(e.text) > capacity {
		return "", never
	}
	key = strings.Join(skeletons(e.text), " ")
	size = entryBytes + max(len(e.text), len(key)/maxKeyGrowth)
	if size > capacity {
		return "", never
	}
	return key, size
}

func (l *ledger) add(e entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.kind == other {
		e.text = truncate.Bytes(e.text, maxOtherBytes)
	}
	key, size := keyOf(e, maxKindBytes-l.used[e.kind])
	if size == never {
		if e.kind == argued && l.blind == 0 {
			l.blind = len(l.entries) + 1
		}
		return
	}
	l.used[e.kind] += size
	id := int32(len(l.entries)) //nolint:gosec // maxKindBytes limits the entries
	if !e.kind.keepsText() {
		e.text = ""
		e.key = key
	}
	if l.grams[e.kind] == nil {
		l.grams[e.kind] = map[uint16][]int32{}
	}
	l.entries = append(l.entries, e)
	l.all[e.kind] = append(l.all[e.kind], id)
	l.bytes += entryBytes + stampBytes + len(e.text) + len(e.key)
	for i, grams := 0, l.grams[e.kind]; i+gramBytes <= len(key); i++ {
		gram := hash(key[i:])
		if list := grams[gram]; len(list) == 0 {
			grams[gram] = []int32{id}
			l.bytes += listBytes
		} else if list[len(list)-1] != id {
			grams[gram] = append(list, id)
			l.bytes += postingBytes
		}
	}
}

func (l *ledger) size() (entries, bytes int) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(l.entries), l.bytes
}

// first returns the first of the n first entries that has the given kind and matches, or never. Only entries whose
// skeletons contain key may match. The work does not depend on later entries, so the cost is the same in every process.
func (l *ledger) first(of kind, n int, key string, cost *int, matches func(*entry) bool) int {
	before := func(list []int32) []int32 {
		if len(list) > 0 && int(list[len(list)-1]) >= n {
			end, _ := slices.BinarySearchFunc(list, n, func(id int32, n int) int { return int(id) - n })
			return list[:end]
		}
		return list
	}
	candidates := before(l.all[of])
	for i := 0; i+gramBytes <= len(key) && len(candidates) > 0; i++ {
		if list := before(l.grams[of][hash(key[i:])]); len(list) < len(candidates) {
			candidates = list
		}
	}
	*cost += 1 + len(key)/bytesPerCost
	for _, id := range candidates {
		if *cost > maxCost {
			break
		}
		if matches(&l.entries[id]) {
			return int(id)
		}
	}
	return never
}

// firstWith returns the first entry of the kind argued or other that has one of the skeletons, or never.
func (l *ledger) firstWith(of kind, n int, keys []string, cost *int) int {
	found := never
	for _, key := range keys {
		found = min(found, l.first(of, n, key, cost, func(e *entry) bool { return hasSkeleton(e.key, key, cost) }))
	}
	return found
}

func hasSkeleton(skeletons, key string, cost *int) bool {
	*cost += 1 + len(skeletons)/scannedBytesPerCost
	return strings.Contains(skeletons, key)
}

// firstWhole returns the first entry of a kind that keeps its text and has one of the forms as a whole value, or never.
func (l *ledger) firstWhole(of kind, n int, key string, forms []form, cost *int) int {
	return l.first(of, n, key, cost, func(e *entry) bool { return occurs(forms, e.text, cost) })
}

func occurs(forms []form, text string, cost *int) bool {
	return slices.ContainsFunc(forms, func(f form) bool { return f.occursIn(text, cost) })
}
