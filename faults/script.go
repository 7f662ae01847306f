package faults

import (
	"fmt"
	"strconv"
	"strings"
)

// script is the immutable part of a [Plan].
type script struct {
	seed   uint64
	faults []Fault
}

// String formats the script for [parse]: its seed, then one fault per line.
func (s script) String() string {
	lines := []string{fmt.Sprintf("seed %d", s.seed)}
	for _, fault := range s.faults {
		lines = append(lines, fault.String())
	}
	return strings.Join(lines, "\n")
}

// parse reads the text of a script. Empty lines and spaces around lines are ignored, so
// that it can be pasted as it was printed.
func parse(text string) (script, error) {
	var s script
	seeded := false
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		if digits, isSeed := strings.CutPrefix(line, "seed "); isSeed {
			seed, err := strconv.ParseUint(strings.TrimSpace(digits), 10, 64)
			if err != nil || seed == 0 || seeded {
				return script{}, fmt.Errorf("%q is an invalid or duplicate seed", line)
			}
			s.seed = seed
			seeded = true
			continue
		}
		fault, err := ParseFault(line)
		if err != nil {
			return script{}, err
		}
		s.faults = append(s.faults, fault)
	}
	if !seeded && len(s.faults) == 0 {
		return script{}, fmt.Errorf("the plan is empty")
	}
	return s, nil
}
