package browser

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/url"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
)

// record is the stored form of a flow.
type record struct {
	// Proof is the digest of the browser's proof. It also identifies the flow.
	Proof string    `json:"proof"`
	Until time.Time `json:"until"`
	// RedirectURI is the flow's callback URL, or "" for [Redirect.Back].
	RedirectURI string `json:"redirect_uri,omitempty"`
	// Taken reports that the grant's owner has started the authorization request.
	Taken bool `json:"taken,omitempty"`
	// Page is the authorization URL.
	Page string `json:"page,omitempty"`
	// Detached reports that no request should wait for the flow; see [Redirect.Detach].
	Detached bool `json:"detached,omitempty"`
	// Back is the query of the callback.
	Back url.Values `json:"back,omitempty"`
	// Ended reports that the flow has finished. Kind and Why describe its error, if any.
	Ended bool         `json:"ended,omitempty"`
	Kind  failure.Kind `json:"kind,omitempty"`
	Why   string       `json:"why,omitempty"`
}

func (r record) outcome() error {
	if r.Why == "" {
		return nil
	}
	return failure.New(r.Kind, r.Why, nil)
}

// errFlowGone reports a flow that has expired or been replaced.
var errFlowGone = errors.New("the authorization flow no longer exists")

const pollInterval = 200 * time.Millisecond

// recordName is the name of a flow's record. Each user has one per server.
const recordName = "flow/browser"

func keyOf(scope messages.Scope, server string) tokenstore.Key {
	return tokenstore.Key{Owner: tokenstore.Owner{Tenant: scope.Tenant, Principal: scope.Principal, URL: server}, Name: recordName}
}

func digest(proof string) string {
	sum := sha256.Sum256([]byte(proof))
	return hex.EncodeToString(sum[:])
}

// load reads a flow and its version. It returns the zero record if the flow is missing or expired.
func (r *Redirect) load(ctx context.Context, key tokenstore.Key) (record, uint64, error) {
	stored, err := r.Store.Load(ctx, key)
	if _, unreadable := errors.AsType[*tokenstore.Unreadable](err); unreadable {
		return record{}, 0, r.Store.Delete(ctx, key, 0) // the user can start the flow again
	}
	if err != nil || stored.Version == 0 {
		return record{}, 0, err
	}
	var found record
	if err := json.Unmarshal(stored.Value, &found); err == nil && time.Now().Before(found.Until) {
		return found, stored.Version, nil
	}
	return record{}, stored.Version, nil
}

// update applies modify to the stored flow and writes the result. The proof argument is the expected digest of
// the flow's proof; "" matches any flow. update returns errFlowGone if the digest does not match, and returns
// any error from modify.
func (r *Redirect) update(ctx context.Context, key tokenstore.Key, proof string, modify func(*record) error) error {
	for {
		found, version, err := r.load(ctx, key)
		switch {
		case err != nil:
			return err
		case proof != "" && found.Proof != proof:
			return errFlowGone
		}
		if err := modify(&found); err != nil {
			return err
		}
		value, err := json.Marshal(found)
		if err != nil {
			return err
		}
		_, err = r.Store.Swap(ctx, key, version, value)
		if _, lost := errors.AsType[*tokenstore.Conflict](err); !lost {
			return err
		}
	}
}

// await polls a flow until the wanted function returns true for it or the flow finishes. It returns
// errFlowGone if the flow expires or is replaced first.
func (r *Redirect) await(ctx context.Context, key tokenstore.Key, proof string, wanted func(record) bool) (record, error) {
	for {
		found, _, err := r.load(ctx, key)
		switch {
		case err != nil:
			return record{}, err
		case found.Proof != proof:
			return record{}, errFlowGone
		case wanted(found) || found.Ended:
			return found, nil
		}
		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return record{}, err
		}
	}
}
