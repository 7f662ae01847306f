package client

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// maxSuspects is the number of media parts that are omitted one at a time to find a bad one.
const maxSuspects = 3

// mediaTypes lists the formats that all three APIs define.
var mediaTypes = map[string]model.PartType{
	"image/png": model.PartImage, "image/jpeg": model.PartImage, "image/gif": model.PartImage,
	"image/webp": model.PartImage, "application/pdf": model.PartFile,
}

var (
	mediaWording = regexp.MustCompile(`image|\bfile|pdf|document|media|mime|base64`)
	tooManyMedia = regexp.MustCompile(`too (many|much) (images|media)|(at most|up to|maximum of) \d+ image|number of images|many-image`)
	statedCount  = regexp.MustCompile(`(?:at most|up to|maximum(?: allowed)?(?: of| is|:)|\d >) (\d+)`)
)

type mediaPart struct {
	part *model.Part
	// own identifies the part's data. sequence identifies it together with all earlier media.
	own, sequence key
}

// mediaPlan is the state of the search for the media that a provider rejects.
type mediaPlan struct {
	// suspect identifies the media to omit, by either key of a mediaPart. If the request succeeds, later
	// requests omit the same media.
	suspect key
	tried   int
	// oldest is how many of the oldest media parts to omit. It applies to the current request only.
	oldest int
}

// selectMedia replaces the media parts that are not to be sent with text.
func (s *session) selectMedia(e *encoded) {
	sequence := s.scope
	for _, message := range e.request.Messages {
		for i := range message.Parts {
			part := &message.Parts[i]
			if !IsMedia(*part) || !normalize(part, message.Role, e.plan.quirks) {
				continue
			}
			digest := part.Digest
			if digest == "" {
				sum := sha256.Sum256(part.Data)
				digest = string(sum[:])
			}
			sequence = sequence.with("sequence", digest)
			own := s.scope.with("media", digest)
			if s.fixes.get(own).reason != "" {
				usePlaceholder(part)
				continue
			}
			e.media = append(e.media, mediaPart{part, own, sequence})
			if s.fixes.get(sequence).reason != "" {
				usePlaceholders(e.media)
				e.media = nil
			}
		}
	}
	if limit := e.plan.maxMedia; limit > 0 {
		e.plan.media.oldest = max(e.plan.media.oldest, len(e.media)-limit)
	}
	for i, media := range e.media {
		switch p := e.plan.media; {
		case p.suspect == media.sequence:
			usePlaceholders(e.media[:i+1])
		case p.suspect == media.own, i < p.oldest:
			usePlaceholder(media.part)
		}
	}
}

// normalize corrects the type of a media part, or turns it into text and returns false.
func normalize(part *model.Part, role model.Role, quirks Quirk) bool {
	textual := strings.HasPrefix(part.MediaType, "text/") || part.MediaType == "application/json"
	if textual && len(part.Data) > 0 && utf8.Valid(part.Data) {
		*part = model.Part{Type: model.PartText, Text: fmt.Sprintf("File %q:\n%s", cmp.Or(part.Name, part.MediaType), part.Data)}
		return false
	}
	// Claude rejects data whose declared type is wrong.
	if detected := http.DetectContentType(part.Data); mediaTypes[detected] != "" {
		part.MediaType = detected
	}
	kind := mediaTypes[part.MediaType]
	accepted := kind == model.PartImage && !quirks.Has(noImages) || kind == model.PartFile && !quirks.Has(noFiles)
	if !accepted || len(part.Data) == 0 || role == model.RoleAssistant {
		usePlaceholder(part)
		return false
	}
	part.Type = kind
	return true
}

func usePlaceholder(part *model.Part) {
	text := cmp.Or(part.Text, fmt.Sprintf("[%s omitted: %s, %d bytes]", part.Type, part.MediaType, len(part.Data)))
	*part = model.Part{Type: model.PartText, Text: text}
}

func usePlaceholders(media []mediaPart) {
	for _, each := range media {
		usePlaceholder(each.part)
	}
}

// mediaRemedy returns the next plan in the search for the media that a provider rejects. Providers rarely
// identify a bad part, so the newest parts are omitted one at a time, and then all parts together.
func mediaRemedy(rejected *encoded, rejection *provider.Rejection) plan {
	p, media := rejected.plan, rejected.media
	p.change = "replace rejected media with placeholders"
	var suspects []key
	for _, each := range slices.Backward(media[min(p.media.oldest, len(media)):]) {
		if len(suspects) < maxSuspects && !slices.Contains(suspects, each.own) {
			suspects = append(suspects, each.own)
		}
	}
	switch {
	case len(suspects) == 0 || !rejection.Matches(mediaWording):
		p.media.oldest = len(media)
	case rejection.Matches(tooManyMedia):
		if limit := statedNumber(statedCount, rejection); limit > 0 && limit < len(media)-p.media.oldest {
			p.maxMedia = limit
		} else {
			p.media.oldest += (len(media) - p.media.oldest + 1) / 2
		}
	case p.media.tried < len(suspects):
		p.media.suspect = suspects[p.media.tried]
		p.media.tried++
	default:
		p.media.suspect = media[len(media)-1].sequence
	}
	return p
}
