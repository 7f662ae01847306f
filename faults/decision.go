package faults

import (
	"encoding/binary"
	"hash/fnv"
)

// occurrence is the nth message or operation of one type at one location.
type occurrence struct {
	where, on string
	// n counts from 1.
	n uint64
}

// decide returns the faults that an occurrence triggers, in script order. It is deterministic.
func (s script) decide(what occurrence) []Fault {
	var hit []Fault
	for i, fault := range s.faults {
		if fault.Where == what.where && (fault.On == what.on || fault.On == Any) && fault.When.hits(s.seed, i, what) {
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
