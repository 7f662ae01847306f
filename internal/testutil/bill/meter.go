// Package bill prices the input of model requests by the rules that OpenAI and Anthropic publish for their prompt caches,
// and has the workloads that the tests and the benchmark price. An entry of its cache expires only in a pause, and is never
// on another machine.
package bill

import (
	"crypto/sha256"
	"maps"
	"slices"
	"time"
)

// The prices are multiples of the price of plain input.
const (
	readPrice  = 0.05
	writePrice = 1.25
	// hourWritePrice applies to an entry of Claude's cache that lasts one hour.
	hourWritePrice = 2
)

const bytesPerToken = 4

type digest = [sha256.Size]byte

// Meter totals the requests to one model. Costs are in bytes at the plain price.
type Meter struct {
	// Cost is what the provider would charge. Floor is the cost if each tool, paragraph of instructions and block of history
	// were written to the cache once, at the lower price, and read from then on.
	Cost, Floor float64
	Requests    int
	// Summaries counts the requests for a summary. They add to Cost, but not to Floor or Requests.
	Summaries int
	// Breaks counts the requests that do not start with all that their conversation's previous request has stored.
	Breaks int

	// now is the sum of all pauses.
	now    time.Duration
	stored map[digest]entry
	seen   map[string]bool
	// latest maps the first message of each conversation to the prefix at its latest request's last breakpoint.
	latest map[string]digest
}

// entry is a prefix in the cache. Each use starts its lifetime again.
type entry struct {
	lastUse, lifetime time.Duration
}

// NewMeter returns a Meter with an empty cache.
func NewMeter() *Meter {
	return &Meter{stored: map[digest]entry{}, seen: map[string]bool{}, latest: map[string]digest{}}
}

// Ratio returns the cost as a multiple of the floor.
func (m *Meter) Ratio() float64 { return m.Cost / m.Floor }

// Pause lets time pass before the next request.
func (m *Meter) Pause(length time.Duration) {
	m.now += length
	maps.DeleteFunc(m.stored, func(_ digest, e entry) bool { return m.now-e.lastUse > e.lifetime })
}

// Add charges the body of a request to Claude's Messages API, or to the Responses API of GPT-6.2. The request reads its
// longest stored prefix, writes from there to its last breakpoint, and pays the plain price for the rest.
func (m *Meter) Add(body []byte) {
	p := parse(body)
	var prefixes []digest
	var lastRead, lastStored digest
	var size, readEnd, writeEnd int
	hash := sha256.New()
	for _, b := range p.blocks {
		hash.Write([]byte(b.role + "\x00" + b.text + "\x00"))
		prefix := digest(hash.Sum(nil))
		prefixes = append(prefixes, prefix)
		size += len(b.text)
		if _, isStored := m.stored[prefix]; b.looksUp && isStored {
			lastRead = prefix
			readEnd = size
		}
		if b.stores && size >= p.minTokens*bytesPerToken {
			m.stored[prefix] = entry{lastUse: m.now, lifetime: p.lifetime}
			lastStored = prefix
			writeEnd = size
		}
	}
	if read, ok := m.stored[lastRead]; ok {
		read.lastUse = m.now
		m.stored[lastRead] = read
	}
	writeEnd = max(writeEnd, readEnd)
	m.Cost += readPrice*float64(readEnd) + p.writePrice*float64(writeEnd-readEnd) + float64(size-writeEnd)
	if asksForSummary(body) {
		m.Summaries++
		return
	}
	m.Requests++
	for _, b := range p.blocks {
		m.addToFloor(b)
	}

	conversation := p.firstMessage()
	if previous, ok := m.latest[conversation]; ok && !slices.Contains(prefixes, previous) {
		m.Breaks++
	}
	m.latest[conversation] = lastStored
}

func (m *Meter) addToFloor(b block) {
	for _, text := range b.content() {
		key := text
		if b.callID != "" { // a result that has been truncated is not new
			key = b.kind + "\x00" + b.callID
		}
		price := writePrice
		if m.seen[key] {
			price = readPrice
		}
		m.seen[key] = true
		m.Floor += price * float64(len(text))
	}
}
