package aisdk

import "github.com/psych-systems/psych-go/httpapi/internal/chat"

// ReportOutage implements [chat.OutageReporter]. A transient part reaches onData, and is not added to the message.
func (e *encoder) ReportOutage(outage chat.Outage) {
	e.events.Add(chat.Object{"type": "data-outage", "data": outage, "transient": true})
}
