package terminal

import (
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/journal"
)

// SeriesInForce formats the approvals that cover a Run's next calls.
func (s *Transcript) SeriesInForce(inForce []journal.Series) (lines []string) {
	for _, series := range inForce {
		lines = append(lines, s.labelled(s.paint.warning, "series", coverer(series.Cover())+" has approved "+describeSeries(series))...)
	}
	return lines
}

// seriesOffer formats the series that a wait offers. It is omitted before the terminal's prompt, which approves only one call.
func (s *Transcript) seriesOffer(offer *journal.SeriesLimits) []string {
	if offer == nil || !s.Whole {
		return nil
	}
	longest := time.Duration(offer.Seconds) * time.Second
	return s.labelled(s.paint.dim, "series", fmt.Sprintf("to cover the next calls too, approve with up to --next %d --for %s", offer.Calls, longest))
}

// cover names the approver of a call that a series covers.
func (s *Transcript) cover(started journal.ToolCallStarted) []string {
	if started.CoveredBy == nil {
		return nil
	}
	return s.labelled(s.paint.Good, "approved", fmt.Sprintf("call %s, by %s, in a series", started.CallID, coverer(started.CoveredBy)))
}

func coverer(cover *journal.Cover) string {
	return journal.Resumed{By: cover.By, ByTenant: cover.ByTenant, DecidedBy: cover.DecidedBy}.Who()
}

func describeSeries(series journal.Series) string {
	return fmt.Sprintf("%s of %s until %s", units.Plural(series.Calls-series.Used, "more call"), series.Name, series.ExpiresAt.Local().Format(time.DateTime))
}
