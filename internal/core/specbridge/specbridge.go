// Package specbridge lets package storedspec build a spec.Version without validating it.
//
// An exported constructor would let any program make a Version that is not valid. So package spec sets the function here
// when it is initialized. This package cannot import spec, so the function returns the Version as any.
package specbridge

// Origin is what is known about a stored Spec. It selects the checks that decoding makes.
type Origin int

const (
	// Altered means that the text does not have its recorded hash. It gets all the checks of a submitted Spec.
	Altered Origin = iota
	// Published means that the text was checked when it was stored, but no hash was recorded with it. It may be damaged, or
	// have a value that only a newer release knows. So its fields are checked, but its output schemas are not compiled.
	Published
	// Intact means that the text has the hash that was recorded when it was checked. It is not checked again.
	Intact
)

// Decode returns the spec.Version of a canonical form and its output order, and an estimate of the memory that it retains.
var Decode func(canonical []byte, outputOrder string, origin Origin) (version any, bytes int64, err error)
