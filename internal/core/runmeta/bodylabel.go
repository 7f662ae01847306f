package runmeta

import "maps"

// This file defines the metadata entry by which an SDK's retry finds the Run of its first attempt.
//
// A Run has the entry if an unstreamed chat completion has started it without an idempotency key. Admission adds it after
// it has checked the caller's metadata, so it does not count toward the limit of entries. A request that sent the stored
// metadata back could therefore be rejected, so callers get it through [WithoutBody].

// BodyKey is the entry's key. Its value is a digest of the request.
const BodyKey = "psych.body"

// WithoutBody returns a stored Run's metadata as its request specified it. It does not modify metadata.
func WithoutBody(metadata map[string]string) map[string]string {
	if _, found := metadata[BodyKey]; !found {
		return metadata
	}
	if len(metadata) == 1 {
		return nil
	}
	metadata = maps.Clone(metadata)
	delete(metadata, BodyKey)
	return metadata
}
