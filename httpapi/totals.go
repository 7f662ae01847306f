package httpapi

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// maxCorrectionReason limits the reason that is stored in the audit log, in bytes.
const maxCorrectionReason = 1 << 10

// listedTotal is a sum of the current day or month.
type listedTotal struct {
	Tenant string `json:"tenant"`
	totals.Total
	ResetsAt time.Time `json:"resets_at"`
	// Max and Then are absent if no current rule adds to the sum.
	Max  *float64        `json:"max,omitempty"`
	Then journal.Verdict `json:"then,omitempty"`
}

// listTotals lists the sums that rules limit. A tenant's total would reveal what other users have done, so a caller who is
// neither an admin nor an operator gets only their own sums.
func (a *API) listTotals(r request) (response, error) {
	if err := r.checkAdminQuery([]string{"tenant", "principal", "after", "limit"}); err != nil {
		return response{}, err
	}
	own := r.caller.Scope
	query := r.URL.Query()
	scope := messages.Scope{Tenant: cmp.Or(query.Get("tenant"), own.Tenant), Principal: query.Get("principal")}
	onlyOwn := !r.caller.Is(access.Operator) && !r.caller.Is(access.Admin)
	if onlyOwn {
		scope.Principal = cmp.Or(scope.Principal, own.Principal) // every caller has a principal
	}
	switch {
	case scope.Tenant != own.Tenant && !r.caller.Is(access.Operator):
		return response{}, forbidden("only an operator may read another tenant's totals")
	case onlyOwn && scope != own:
		return response{}, forbidden("only an admin may read another user's totals")
	case !isPlainText(scope.Tenant, scope.Principal):
		return response{}, invalid("tenant and principal must be UTF-8 text without control characters")
	}
	return adminPage(r, "totals", func(page admin.Page) ([]listedTotal, string, error) { return a.totalsPage(r, scope, page) })
}

func (a *API) totalsPage(r request, scope messages.Scope, page admin.Page) (rows []listedTotal, next string, _ error) {
	after, err := parseTotalsCursor(page.After)
	if err != nil {
		return nil, "", err
	}
	engine := a.engine
	stored, err := engine.Features.Internal.Totals(r.Context(), scope, after, page.Limit)
	if err != nil {
		return nil, "", runstore.Failure(err)
	}
	now := engine.Clock()
	rules := engine.Gate(scope.Tenant)
	for _, total := range stored {
		period, isCurrent := total.Current(now)
		if !isCurrent {
			continue
		}
		row := listedTotal{Tenant: scope.Tenant, Total: total, ResetsAt: period.End}
		if rule := rules.RuleOf(total.ID, now); rule != nil {
			row.Max = rule.Total.Max
			row.Then = rule.Then
		}
		rows = append(rows, row)
	}
	if len(stored) == page.Limit {
		last, _ := json.Marshal(stored[len(stored)-1].ID) // strings and booleans always encode
		next = base64.RawURLEncoding.EncodeToString(last)
	}
	return rows, next, nil
}

func parseTotalsCursor(cursor string) (after totals.ID, _ error) {
	if cursor == "" {
		return after, nil
	}
	encoded, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || json.Unmarshal(encoded, &after) != nil || !isPlainText(after.Principal, after.Rule, after.Period) {
		return after, invalid("after must be the value of next in the previous page")
	}
	return after, nil
}

// isPlainText reports whether all values are UTF-8 without control characters. PostgreSQL rejects some others.
func isPlainText(values ...string) bool {
	for _, value := range values {
		if !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl) {
			return false
		}
	}
	return true
}

// correctTotal adds a difference to a sum, for example to give back the amount of a call that was never sent.
func (a *API) correctTotal(r request) (response, error) {
	if !r.caller.Is(access.Operator) {
		return response{}, forbidden("only an operator may correct a total")
	}
	var body struct {
		totals.ID

		Tenant     string  `json:"tenant"`
		Difference float64 `json:"difference"`
		Reason     string  `json:"reason"`
	}
	if err := r.read(&body); err != nil {
		return response{}, err
	}
	difference := totals.AmountOf(math.Abs(body.Difference))
	switch {
	case body.Tenant == "" || body.Rule == "" || body.Period == "":
		return response{}, invalid("name the total by its tenant, rule, top_level, per_user, principal and period, as GET /v1/totals lists them")
	case difference == 0:
		return response{}, invalid("difference must be a number other than 0, such as -200 to give 200 back")
	case len(body.Reason) > maxCorrectionReason || !isPlainText(body.Tenant, body.Principal, body.Rule, body.Period, body.Reason):
		return response{}, invalid("the fields must be text without control characters, and reason at most %d bytes", maxCorrectionReason)
	case body.Difference < 0:
		difference = -difference
	}
	correction := totals.Correction{
		Tenant:     body.Tenant,
		ID:         body.ID,
		Difference: difference,
		Audit: journal.AuditRecord{
			At:     time.Now().UTC(),
			Actor:  r.caller.Scope,
			Action: "total.correct",
			Tenant: body.Tenant,
			Target: body.Rule,
			Detail: body.Reason,
		},
	}
	amount, err := a.engine.Features.Internal.CorrectTotal(r.Context(), correction)
	if err == nil {
		correction.Audit.Detail = "" // the reason is free text, which the feed must not have
		_, record := correction.Apply(amount - difference)
		a.audit.AddAuditRecord(record)
	}
	switch {
	case errors.Is(err, totals.ErrNoTotal):
		return response{}, notFound("there is no such total; copy its fields from GET /v1/totals")
	case errors.Is(err, totals.ErrNegative):
		message := "the total is " + amount.String() + ", so the difference would make it negative"
		return response{}, &httpError{status: http.StatusConflict, kind: failure.KindInvalidArguments, message: message}
	default:
		return response{body: struct{}{}}, runstore.Failure(err)
	}
}
