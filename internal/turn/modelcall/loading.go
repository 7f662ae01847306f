package modelcall

import (
	"context"
	"errors"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

const (
	// maxMediaBytes limits the total size of the images and files that are loaded from the store for one request. It is
	// above the request size that the major providers accept.
	maxMediaBytes = 64 << 20
	// textCopies and mediaCopies estimate how many copies of a request's text, and of its images and files, are in
	// memory while it is sent. They determine how much of the memory budget the request reserves.
	textCopies, mediaCopies = 3, 2
)

// Loading is a [model.Port] that loads a request's images and files from the store, and then passes the request to
// Port. A Run keeps only their digests in memory, so their data is held just for the duration of one request.
//
// Before it loads them, it reserves memory for the request in the context's [membudget.Account], and may have to wait for
// that. The next request replaces the reservation.
type Loading struct {
	Port model.Port
	// Load reads the data of an image or a file from the store, given its digest.
	Load func(ctx context.Context, digest string) ([]byte, error)
	// ScaledImages stores the smaller copies of images that a model client makes. It may be nil.
	ScaledImages journal.NoteStore
	// OnlyReads reports whether Port leaves the messages of an endpoint's requests unchanged. An application's own
	// model client may change them in place, for example to redact them, which would alter the Run's history. So Port
	// gets a copy of them unless OnlyReads returns true. OnlyReads may be nil.
	OnlyReads func(endpoint string) bool
}

// Generate implements [model.Port]. The oldest media beyond maxMediaBytes become placeholders.
func (l *Loading) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	var warnings content.Warnings
	if err := l.load(ctx, &request, &warnings); err != nil {
		return model.Response{}, err
	}
	extras := provider.ExtrasOf(&request)
	extras.ScaledImages = l.ScaledImages
	if l.OnlyReads == nil || !l.OnlyReads(request.Endpoint) {
		extras.Original = request.Messages
		request.Messages = content.CloneMessages(request.Messages)
	}
	provider.SetExtras(&request, extras)
	response, err := l.Port.Generate(ctx, request, onText)
	warning.Add(&response, warnings...)
	return response, err
}

func (l *Loading) load(ctx context.Context, request *model.Request, warnings *content.Warnings) error {
	readable := readableFiles(request)
	if err := l.readOfficeFiles(ctx, request, readable, warnings); err != nil {
		return err
	}
	warnOfIncompleteReads(request.Messages, warnings)
	stored, text, media := plan(request, warnings)
	account := membudget.From(ctx)
	account.Reset()
	if err := account.Charge(ctx, text*textCopies+media*mediaCopies); err != nil {
		return err
	}
	account.AllowResponse()
	paths := make(map[*model.Part]string, len(readable))
	for at, path := range readable {
		paths[&request.Messages[at.message].Parts[at.part]] = path
	}
	loaded := map[string][]byte{}
	for _, part := range stored {
		if part.Data == nil {
			part.Data = loaded[part.Digest]
		}
		if part.Data == nil {
			var err error
			part.Data, err = l.Load(ctx, part.Digest)
			if _, missing := errors.AsType[*journal.UnknownDocument](err); err != nil && !missing {
				return err
			}
		}
		if excess := len(part.Data) - part.StoredBytes; excess > 0 {
			if replaceWithStart(part, paths[part], warnings) {
				continue
			}
			if err := account.Charge(ctx, int64(excess)*mediaCopies); err != nil {
				return err
			}
		}
		loaded[part.Digest] = part.Data
		part.StoredBytes = 0
	}
	return nil
}

func hasStoredPart(message model.Message) bool {
	return slices.ContainsFunc(message.Parts, func(part model.Part) bool { return part.StoredBytes > 0 })
}

// plan returns the parts whose data must be loaded, and the request's bytes of text and of media. If the media exceed
// maxMediaBytes, the oldest become placeholders. The Run's history shares the request's parts, so plan first copies those
// that will change.
func plan(request *model.Request, warnings *content.Warnings) (stored []*model.Part, text, media int64) {
	text = int64(history.FixedSize(*request))
	if slices.ContainsFunc(request.Messages, hasStoredPart) {
		request.Messages = slices.Clone(request.Messages) // the caller may send the request again
	}
	for i := range slices.Backward(request.Messages) {
		message := &request.Messages[i]
		text += int64(len(message.Text))
		for _, call := range message.ToolCalls {
			text += int64(len(call.Arguments))
		}
		if hasStoredPart(*message) {
			message.Parts = slices.Clone(message.Parts)
		}
		for j := range slices.Backward(message.Parts) {
			part := &message.Parts[j]
			switch size := int64(part.StoredBytes); {
			case size == 0:
				text += int64(len(part.State))
			case media > 0 && media+size > maxMediaBytes:
				warnings.Replace(part, "newer images and files fill the request")
			default:
				stored = append(stored, part)
				media += size
			}
		}
	}
	return stored, text, media
}
