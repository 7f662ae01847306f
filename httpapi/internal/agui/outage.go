package agui

import "github.com/psych-systems/psych-go/httpapi/internal/chat"

// ReportOutage implements [chat.OutageReporter]. A custom event is not added to the client's messages.
func (e *encoder) ReportOutage(outage chat.Outage) {
	e.events.Add(chat.Object{"type": "CUSTOM", "name": "psych.outage", "value": outage})
}
