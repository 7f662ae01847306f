package provider

import (
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Extras is what a Run and a built-in client exchange besides the request and the response. It travels in
// [model.Request.Extras], so it passes through a program's own ports. The zero value is that of a request from outside a Run.
type Extras struct {
	Purpose Purpose
	// SingleUse means that no later request repeats the prompt. The client then avoids the charge for writing it to the
	// prompt cache.
	SingleUse bool
	System    SplitSystem
	LaterTool LaterTool
	// UnknownOutcomes holds the IDs of the calls that may have taken effect, although their results are marked as failed.
	// They get no [FailureNotice], because it would invite the model to repeat them.
	UnknownOutcomes map[string]bool
	Inline          Inline
	// Original holds the messages as the Run sent them, if a program's port may have changed them since.
	Original []model.Message

	// Memo and ScaledImages save the client from encoding messages and scaling images again. Each may be nil.
	Memo         *Memo
	ScaledImages journal.NoteStore

	// The client reports to these. Each may be nil.
	Bill     *Bill
	Reporter *Reporter
	Observer Observer
}

// SetExtras replaces a request's Extras. Earlier copies of the request keep theirs.
//
// A program's own port may log its requests with a printer that follows pointers. ScaledImages would lead that printer to
// the whole store, with the data of all tenants. So the request holds a function, whose variables reflection cannot read.
// The field itself has a function type, so encoding/gob skips it.
func SetExtras(request *model.Request, extras Extras) {
	request.Extras = func() any { return &extras }
}

// ExtrasOf returns a copy of a request's Extras, or the zero value if it has none.
func ExtrasOf(request *model.Request) Extras {
	if request.Extras == nil {
		return Extras{}
	}
	if extras, ok := request.Extras().(*Extras); ok {
		return *extras
	}
	return Extras{}
}
