package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/timezone"
	"github.com/psych-systems/psych-go/internal/engine/schedules"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// schedules returns the schedules that the request's caller may manage. Those that it creates, replaces or resumes depend
// on the caller's token.
func (a *API) schedules(r request) schedules.Client {
	return schedules.Client{Service: a.engine.Schedules, Caller: r.caller, Token: r.token(), Key: r.Header.Get("Idempotency-Key")}
}

// token returns the bearer token that has authenticated the request.
func (r request) token() secret.Text {
	_, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return secret.NewText(strings.TrimSpace(token))
}

// readSchedule decodes the settings in a request's body.
func (r request) readSchedule() (journal.ScheduleSettings, error) {
	// The three outer fields shadow those of ScheduleSettings with the same JSON names. They are parsed separately, so
	// that the error for a bad value can say which field is wrong.
	var body struct {
		journal.ScheduleSettings
		Metadata labels `json:"metadata"`
		At       string `json:"at"`
		CatchUp  string `json:"catch_up"`
	}
	err := r.read(&body)
	settings := body.ScheduleSettings
	settings.Metadata = body.Metadata
	if err != nil {
		return settings, err
	}
	if body.At != "" {
		at, ok := timezone.ParseTime(body.At)
		if !ok {
			return settings, invalid("at must be a time with an offset, such as 2030-01-31T08:00:00+01:00")
		}
		settings.At = at
	}
	if body.CatchUp != "" {
		if err := settings.CatchUp.UnmarshalText([]byte(body.CatchUp)); err != nil {
			return settings, invalid("%v", err)
		}
	}
	return settings, nil
}

func (a *API) createSchedule(r request) (response, error) {
	settings, err := r.readSchedule()
	if err != nil {
		return response{}, err
	}
	settings.TimeZone = cmp.Or(settings.TimeZone, r.Header.Get(agentrun.TimeZoneHeader))
	created, err := a.schedules(r).Create(r.Context(), settings)
	return response{status: http.StatusCreated, location: "/v1/schedules/" + created.ID, body: created}, err
}

func (a *API) replaceSchedule(r request) (response, error) {
	settings, err := r.readSchedule()
	if err != nil {
		return response{}, err
	}
	replaced, err := a.schedules(r).Replace(r.Context(), r.PathValue("schedule"), settings)
	return response{body: replaced}, err
}

func (a *API) listSchedules(r request) (response, error) {
	if err := r.checkAdminQuery([]string{"tenant", "principal", "after", "limit"}); err != nil {
		return response{}, err
	}
	owner := messages.Scope{Tenant: r.URL.Query().Get("tenant"), Principal: r.URL.Query().Get("principal")}
	page, err := r.page()
	if err != nil {
		return response{}, err
	}
	limit := min(cmp.Or(page.Limit, defaultPageItems), defaultPageItems)
	return readPage("schedules", limit, maxPageBytes, page.After, func(page admin.Page) ([]journal.Schedule, string, error) {
		return a.schedules(r).List(r.Context(), owner, page)
	})
}

// scheduleRoute returns an operation that calls do with the schedule ID in the request's path, and responds with the
// schedule that do returns.
func scheduleRoute(do func(schedules.Client, context.Context, string) (journal.Schedule, error)) operation {
	return func(a *API, r request) (response, error) {
		result, err := do(a.schedules(r), r.Context(), r.PathValue("schedule"))
		return response{body: result}, err
	}
}

func (a *API) deleteSchedule(r request) (response, error) {
	return response{body: struct{}{}}, a.schedules(r).Delete(r.Context(), r.PathValue("schedule"))
}

func (a *API) runSchedule(r request) (response, error) {
	var mode responseMode
	if err := r.readOptional(&mode); err != nil {
		return response{}, err
	}
	return a.launch(r, mode, func(ctx context.Context, _ agentrun.Service) (string, error) {
		return a.schedules(r).Run(ctx, r.PathValue("schedule"))
	})
}
