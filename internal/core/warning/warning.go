// Package warning holds the closed table of the losses that the runtime reports, and builds their warnings.
//
// A loss in a Run is a [model.Warning] on the record in which it arises. journal.State collects those, and the API,
// the search index, the metrics and the log read them from there.
package warning

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/model"
)

// A subject or a text may quote a server or a model, so both are limited, in bytes.
const (
	maxSubject = 512
	maxText    = 2048
)

// New returns a warning with the code c. Its text is formatted as by [fmt.Sprintf].
func (c Code) New(subject, format string, args ...any) model.Warning {
	return model.Warning{
		Code:    model.WarningCode(c),
		Subject: truncate.MarkedBytes(subject, maxSubject),
		Text:    truncate.MarkedBytes(fmt.Sprintf(format, args...), maxText),
	}
}

// Find returns the row of a code. ok is false for a code that this release does not know.
func Find(code model.WarningCode) (row Row, ok bool) {
	i := slices.IndexFunc(Table, func(row Row) bool { return row.Code == Code(code) })
	if i < 0 {
		return Row{}, false
	}
	return Table[i], true
}

// RecordedCodes returns the codes that a Run's records can have.
func RecordedCodes() (codes []string) {
	for _, row := range Table {
		if !row.Outside && row.Code != RunUnclaimed {
			codes = append(codes, string(row.Code))
		}
	}
	return codes
}

// Model returns the subject that stands for a model at an endpoint, such as "default/gpt-5".
func Model(endpoint, name string) string { return cmp.Or(endpoint, "default") + "/" + name }

// Add adds warnings to a response, in both of its lists. It does not modify the arrays of those lists, which a copy of
// the response may share.
func Add(response *model.Response, warnings ...model.Warning) {
	if len(warnings) > 0 {
		response.Warnings = slices.Concat(response.Warnings, Texts(warnings))
		response.WarningDetails = slices.Concat(response.WarningDetails, warnings)
	}
}

// Merge takes the two lists of a response or a record, and returns all of its warnings. A text that no element of details
// has, as from an earlier release or a custom model client, gets the code [Other].
func Merge(texts []string, details []model.Warning) []model.Warning {
	merged := slices.Clip(details)
	for _, text := range texts {
		if !slices.ContainsFunc(merged, func(known model.Warning) bool { return known.Text == text }) {
			merged = append(merged, uncoded(text))
		}
	}
	return merged
}

// Of returns the warnings of a model client's response. A custom client may have invented a code, which becomes [Other].
func Of(response model.Response) []model.Warning {
	warnings := slices.Clone(Merge(response.Warnings, response.WarningDetails))
	for i, warning := range warnings {
		if row, known := Find(warning.Code); !known || row.Outside {
			warnings[i] = uncoded(warning.Text)
		}
	}
	return warnings
}

func uncoded(text string) model.Warning {
	return model.Warning{Code: model.WarningCode(Other), Subject: text, Text: text}
}

// Contains reports whether a list has a warning with the same code and subject as one.
func Contains(list []model.Warning, warning model.Warning) bool {
	return slices.ContainsFunc(list, func(known model.Warning) bool { return known.Code == warning.Code && known.Subject == warning.Subject })
}

// Texts returns the texts of warnings, or nil if there are none.
func Texts(warnings []model.Warning) (texts []string) {
	for _, warning := range warnings {
		texts = append(texts, warning.Text)
	}
	return texts
}

// Codes returns the distinct codes of warnings, in order, or nil if there are none. Unlike subjects and texts, they
// contain no tenant's data.
func Codes(warnings []model.Warning) (codes []string) {
	for _, warning := range warnings {
		if !slices.Contains(codes, string(warning.Code)) {
			codes = append(codes, string(warning.Code))
		}
	}
	return codes
}
