package faults

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// TB is the subset of [testing.TB] that a plan uses.
type TB interface {
	Helper()
	Cleanup(func())
	Failed() bool
	Logf(format string, values ...any)
	Fatalf(format string, values ...any)
}

// Plan is the set of faults for one runtime; see psych.Options.Faults. It is safe for
// concurrent use. A nil Plan injects nothing and has no overhead.
type Plan struct {
	script script
	// clockOffset is the sum of the jumps so far, in nanoseconds.
	clockOffset atomic.Int64

	mu sync.Mutex
	// held is true while [Plan.Hold] has paused injection and counting.
	held bool
	// happened counts occurrences.
	happened map[counterKey]uint64
	hits     []Hit
	// resent counts the delayed and duplicated messages in flight, which trigger no further fault.
	resent map[resentMessage]int
	// downUntil is when the outage of each location ends.
	downUntil map[string]time.Time
}

// counterKey identifies a type of occurrence. A message is counted twice: when it is delivered and when it is
// handled.
type counterKey struct {
	layer     layer
	where, on string
	// tenant is "" in the count for all tenants. A tenant that a fault selects also has its own count.
	tenant string
}

type layer int

const (
	delivery layer = iota
	taking
)

// Hit is a fault that was injected.
type Hit struct {
	Fault Fault
	// On is the actual message type or operation, and N is its occurrence number, within the fault's tenant if it has one.
	On string
	N  uint64
}

// String describes the hit.
func (h Hit) String() string { return fmt.Sprintf("%s: %s, number %d", h.Fault, h.On, h.N) }

// Option is a part of a plan: a [Fault], a [Seed] or a [Replay].
type Option interface{ plan(*script) error }

// Seed seeds the plan's random choices; 0 picks a seed.
type Seed uint64

func (seed Seed) plan(s *script) error { //nolint:unparam // implements Option
	s.seed = uint64(seed)
	return nil
}

// Replay is a plan as text, such as "panic-before connection CallTool #1", with one fault on each line. Without a line
// such as "seed 7", which a printed plan has, the seed is random. It replaces all other options.
type Replay string

func (r Replay) plan(s *script) error {
	read, err := parse(string(r))
	if err == nil {
		*s = read
	}
	return err
}

func (f Fault) plan(s *script) error {
	s.faults = append(s.faults, f)
	return f.check()
}

// New returns a plan, and fails the test if an option is invalid. If the test fails, the
// plan is logged with its hits, in the format of [Replay]. The default seed is random.
func New(t TB, options ...Option) *Plan {
	t.Helper()
	s := script{}
	for _, option := range options {
		if err := option.plan(&s); err != nil {
			t.Fatalf("faults: %v", err)
		}
	}
	for s.seed == 0 {
		s.seed = rand.Uint64()
	}
	p := &Plan{
		script:    s,
		happened:  map[counterKey]uint64{},
		resent:    map[resentMessage]int{},
		downUntil: map[string]time.Time{},
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s", p.report())
		}
	})
	return p
}

// String formats the plan: its seed, then one fault per line.
func (p *Plan) String() string { return p.script.String() }

func (p *Plan) report() string {
	var text strings.Builder
	fmt.Fprintf(&text, "faults: to reproduce, pass this plan to faults.Replay:\n%s\ninjected:", p)
	for _, hit := range p.Hits() {
		fmt.Fprintf(&text, "\n  %s", hit)
	}
	return text.String()
}

// Hold pauses injection and counting until [Plan.Release], for example during test setup.
func (p *Plan) Hold() { p.hold(true) }

// Release ends a [Plan.Hold].
func (p *Plan) Release() { p.hold(false) }

func (p *Plan) hold(held bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = held
}

// Hits returns the faults injected so far, in order.
func (p *Plan) Hits() []Hit {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]Hit(nil), p.hits...)
}

// Missed returns the plan's faults that have not been injected so far, in the plan's order. A fault with a misspelled
// operation is never injected, so a test should check that none is left. [Plan.Happened] has the real names.
func (p *Plan) Missed() []Fault {
	hits := p.Hits()
	return slices.DeleteFunc(slices.Clone(p.script.faults), func(fault Fault) bool {
		return slices.ContainsFunc(hits, func(hit Hit) bool { return hit.Fault == fault })
	})
}

// Happened counts the occurrences of an operation at a location.
type Happened struct {
	Where, On string
	N         uint64
}

// Happened returns the counts at the plan's locations, sorted by location and name. Use it
// to discover operation names. A message counts when it is handled, whichever tenant it belongs to.
func (p *Plan) Happened() []Happened {
	p.mu.Lock()
	defer p.mu.Unlock()
	var happened []Happened
	for kind, n := range p.happened {
		if kind.layer == taking && kind.tenant == "" {
			happened = append(happened, Happened{kind.where, kind.on, n})
		}
	}
	slices.SortFunc(happened, func(a, b Happened) int {
		return cmp.Or(strings.Compare(a.Where, b.Where), strings.Compare(a.On, b.On))
	})
	return happened
}

// faulty reports whether the plan has any fault for a location.
func (p *Plan) faulty(where string) bool {
	if p == nil {
		return false
	}
	return slices.ContainsFunc(p.script.faults, func(fault Fault) bool { return fault.Where == where })
}

// happens counts an occurrence. Of the faults that the occurrence triggers, it records and returns the first
// one for which the applies function returns true.
func (p *Plan) happens(at layer, where, on string, applies func(What) bool) (Fault, bool) {
	return p.happensFor("", at, where, on, applies)
}

// happensFor is like happens, for an occurrence that belongs to a tenant, or to none if tenant is "".
func (p *Plan) happensFor(tenant string, at layer, where, on string, applies func(What) bool) (Fault, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.held {
		return Fault{}, false
	}
	kind := counterKey{layer: at, where: where, on: on}
	p.happened[kind]++
	what := occurrence{where: where, on: on, n: p.happened[kind]}
	if p.script.selects(tenant) {
		kind.tenant = tenant
		p.happened[kind]++
		what.tenant = tenant
		what.nOfTenant = p.happened[kind]
	}
	for _, fault := range p.script.decide(what) {
		if applies(fault.What) {
			p.hits = append(p.hits, Hit{Fault: fault, On: on, N: what.countedFor(fault).n})
			if until := time.Now().Add(fault.For); fault.What == Outage && until.After(p.downUntil[where]) {
				p.downUntil[where] = until
			}
			return fault, true
		}
	}
	return Fault{}, false
}

// occurrence is the nth message or operation of one type at one location.
type occurrence struct {
	where, on string
	// n counts from 1.
	n uint64
	// tenant is the occurrence's tenant if a fault selects it, and nOfTenant is then its number within that tenant.
	tenant    string
	nOfTenant uint64
}

// countedFor returns the occurrence with the number that the fault's trigger refers to.
func (o occurrence) countedFor(fault Fault) occurrence {
	if fault.Tenant != "" {
		o.n = o.nOfTenant
	}
	return o
}

// decide returns the faults that an occurrence triggers, in script order. It is deterministic.
func (s script) decide(what occurrence) []Fault {
	var hit []Fault
	for i, fault := range s.faults {
		applies := fault.Where == what.where && (fault.On == what.on || fault.On == Any)
		tenantMatches := fault.Tenant == "" || fault.Tenant == what.tenant
		if applies && tenantMatches && fault.When.hits(s.seed, i, what.countedFor(fault)) {
			hit = append(hit, fault)
		}
	}
	return hit
}

// hits reports whether an occurrence triggers the fault at the given index of the script.
func (w When) hits(seed uint64, index int, what occurrence) bool {
	if w.nth > 0 {
		return what.n == w.nth
	}
	return w.oneIn > 0 && pseudoRandom(seed, index, what)%w.oneIn == 0
}

// pseudoRandom hashes its arguments to a uniformly distributed number.
func pseudoRandom(seed uint64, index int, what occurrence) uint64 {
	sum := fnv.New64a()
	var number [8]byte
	for _, part := range []uint64{seed, uint64(index), what.n} { //nolint:gosec // an index is not negative
		binary.LittleEndian.PutUint64(number[:], part)
		_, _ = sum.Write(number[:])
	}
	_, _ = sum.Write([]byte(what.where + "\x00" + what.on))
	// FNV's low bits depend on too few input bits, so mix them.
	mixed := sum.Sum64()
	mixed = (mixed ^ mixed>>30) * 0xbf58476d1ce4e5b9
	mixed = (mixed ^ mixed>>27) * 0x94d049bb133111eb
	return mixed ^ mixed>>31
}
