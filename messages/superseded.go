package messages

import "fmt"

// SupersededError means that another actor has taken over an OAuth grant. No request was sent that the new
// owner does not know about. The previous owner must reload the grant before it continues.
type SupersededError struct {
	// Epoch is the new owner's epoch; 0 if the grant was deleted.
	Epoch uint64
	// Node names the new owner's node, if known.
	Node string
}

// Error implements the error interface.
func (e *SupersededError) Error() string {
	if e.Epoch == 0 {
		return "the grant was deleted"
	}
	return fmt.Sprintf("another owner has taken over the grant at epoch %d", e.Epoch)
}
