package webhook

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	scheduling "github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

const (
	requestTimeout = 20 * time.Second
	// The specification's range of key sizes, in bytes.
	minKey, maxKey = 24, 64
	// maxDrain is how much of a response is read so that its connection can be reused.
	maxDrain = 4 << 10
)

var errGone = errors.New("the receiver responded with HTTP 410")

// send makes one attempt. Its errors omit the URL's path and query, which may be confidential.
func (d *Dispatcher) send(ctx context.Context, webhook journal.Webhook, delivery journal.Delivery) (retryAfter time.Duration, err error) {
	defer panics.Recover(d.Logger, &err)
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := d.signedRequest(ctx, webhook, delivery)
	if err != nil {
		return 0, err
	}
	// Use the transport directly. Unlike http.Client, it does not follow redirects or include the URL in its
	// errors.
	response, err := d.Client(delivery.Tenant).Transport.RoundTrip(request)
	if err != nil {
		return 0, err
	}
	_, _ = io.CopyN(io.Discard, response.Body, maxDrain) // only the status matters
	_ = response.Body.Close()
	switch {
	case response.StatusCode/100 == 2:
		return 0, nil
	case response.StatusCode == http.StatusGone:
		return 0, errGone
	default:
		return backoff.RetryAfter(response.Header, time.Now()), fmt.Errorf("the receiver responded with HTTP %d", response.StatusCode)
	}
}

// encode returns the body of a request.
func (d *Dispatcher) encode(event journal.WebhookEvent) ([]byte, error) {
	if data := event.Data; event.Type == scheduling.PausedEvent { // it concerns no Run
		return json.Marshal(map[string]any{"type": event.Type, "timestamp": event.Timestamp, "data": map[string]any{
			"schedule_id": data.ScheduleID,
			"scope":       data.Scope,
			"spec":        data.Spec,
			"reason":      data.Reason,
		}})
	}
	event.Data.ScheduleID = scheduling.OfRun(event.Data.RunID)
	return json.Marshal(d.describeWaits(event))
}

// describeRun adds what the outbox does not store, so that a deleted Run leaves no metadata there.
func (d *Dispatcher) describeRun(ctx context.Context, webhook journal.Webhook, run *journal.WebhookRun) error {
	if d.Runs == nil || run.RunID == "" {
		return nil
	}
	ctx = fair.WithTenant(ctx, run.Scope.Tenant)
	codes, err := runlog.WarningCodes(ctx, d.Runs, run.RunID, run.Seq)
	if err != nil {
		return err
	}
	run.WarningCodes = codes
	if run.Gateway {
		return nil
	}
	started, err := runstore.Start(ctx, d.Runs, run.RunID)
	if started == nil {
		return err
	}
	if webhook.Metadata {
		run.Metadata = maps.Clone(started.Metadata)
		maps.DeleteFunc(run.Metadata, func(key, _ string) bool { return strings.HasPrefix(key, "psych.") && key != runindex.ThreadLabel })
	}
	run.Conversation, err = runstore.ConversationID(ctx, d.Runs, &journal.State{RunID: run.RunID, Started: started})
	return err
}

// describeWaits returns an event in which each wait has its kind, and a link to the console if there is one.
func (d *Dispatcher) describeWaits(event journal.WebhookEvent) journal.WebhookEvent {
	event.Data.Waits = slices.Clone(event.Data.Waits)
	if d.ConsoleURL != "" && len(event.Data.Waits) > 0 {
		event.Data.ConsoleURL = d.ConsoleURL + "#/waiting/" + url.PathEscape(event.Data.RunID)
	}
	for i, wait := range event.Data.Waits {
		if event.Data.ConsoleURL != "" {
			event.Data.Waits[i].ConsoleURL = event.Data.ConsoleURL + "?call=" + url.QueryEscape(wait.CallID)
		}
		event.Data.Waits[i].Kind = string(waitkind.Of(journal.Suspended{Reason: wait.Reason, Name: wait.Name, Server: wait.Server}).Kind)
	}
	return event
}

func (d *Dispatcher) signedRequest(ctx context.Context, webhook journal.Webhook, delivery journal.Delivery) (*http.Request, error) {
	if err := d.describeRun(ctx, webhook, &delivery.Event.Data); err != nil {
		return nil, fmt.Errorf("cannot read the Run: %w", err)
	}
	body, err := d.encode(delivery.Event)
	if err != nil {
		return nil, err
	}
	body = visible.JSON(body)
	signers, err := Signers(ctx, d.Secrets, delivery.Tenant, webhook)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	signatures := make([]string, len(signers))
	for i, signer := range signers {
		if signatures[i], err = signer.Sign(delivery.ID, now, body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, webhook.URL, bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("the webhook's URL is invalid")
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set(standardwebhooks.HeaderWebhookID, delivery.ID)
	request.Header.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
	request.Header.Set(standardwebhooks.HeaderWebhookSignature, strings.Join(signatures, " "))
	return request, nil
}

// Signers resolves a webhook's secrets. It skips former secrets that no longer exist.
func Signers(ctx context.Context, secrets secret.Resolver, tenant string, webhook journal.Webhook) ([]*standardwebhooks.Webhook, error) {
	var signers []*standardwebhooks.Webhook
	for i, name := range append([]string{webhook.Credential}, webhook.FormerCredentials...) {
		credential, err := secrets.Resolve(ctx, messages.Scope{Tenant: tenant}, name)
		if i > 0 && failure.KindOf(err) == failure.KindCredentialNotFound {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read signing secret %s: %w", secretname.Quote(name), err)
		}
		encoded := strings.TrimPrefix(strings.TrimSpace(credential.Value.Reveal()), "whsec_")
		key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
		if err != nil || len(key) < minKey || len(key) > maxKey {
			return nil, fmt.Errorf(`signing secret %s must be "whsec_" followed by %d to %d bytes in base64`, secretname.Quote(name), minKey, maxKey)
		}
		signer, err := standardwebhooks.NewWebhookRaw(key)
		if err != nil {
			return nil, err
		}
		signers = append(signers, signer)
	}
	return signers, nil
}
