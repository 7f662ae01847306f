package targets

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// openStream is a session whose Watch succeeds immediately.
type openStream struct{ connection.Session }

func (openStream) Watch(_ context.Context, _ string, opened, _ func()) (bool, error) {
	opened()
	return false, nil
}

func TestWatch_WaitsForTheGrantOnlyToOpenAStream(t *testing.T) {
	for _, hasOwnStream := range []bool{false, true} {
		testenv.Bubble(t, func(t *testing.T) {
			// The keeper never loads its grant, as if the token store hung.
			check := grantCheck{keeper: oauthgrant.NewKeeper(oauthgrant.Options{}), confirmed: &atomic.Pointer[time.Time]{}}
			session := oauthSession{Session: openStream{}, grantCheck: check, hasOwnStream: hasOwnStream}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			opened := false
			_, err := session.Watch(ctx, "", func() { opened = true }, func() {})
			if opened != hasOwnStream {
				t.Errorf("with a stream of its own: %t; subscribed: %t, with the error %v", hasOwnStream, opened, err)
			}
		})
	}
}
