package budget

import (
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestOutlook_OmitsOnlyBinaryFilesFromTheLowEstimate(t *testing.T) {
	for _, test := range []struct {
		part          model.Part
		least, likely int64
	}{
		{model.Part{Type: model.PartFile, MediaType: "application/pdf"}, 0, 225_000},
		{model.Part{Type: model.PartFile, MediaType: "text/csv"}, 1_800_000, 2_250_000},
		{model.Part{Type: model.PartImage, MediaType: "image/png"}, 1200, 1500},
	} {
		test.part.StoredBytes = 9_000_000
		added := []model.Message{{Parts: []model.Part{test.part}}}
		for _, state := range []*journal.State{{Conversation: added}, {Unread: added}} {
			forecast := Forecast{responses: 1}
			if got := forecast.Outlook(state, nil); got.least.Tokens != test.least || got.likely.Tokens != test.likely {
				t.Errorf("%s: %+v", test.part.MediaType, got)
			}
		}
	}
}
