package runlog

import (
	"crypto/sha256"
	"encoding/hex"
)

// NextID derives the ID of the Run that follows the Run id in its conversation. The result may be the ID of a deleted
// Run, which must not be reused; runstore.Successor skips those.
func NextID(id string) string {
	sum := sha256.Sum256([]byte("next\x00" + id))
	return "run_" + hex.EncodeToString(sum[:16])
}
