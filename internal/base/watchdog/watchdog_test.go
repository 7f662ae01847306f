package watchdog

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestWatchdog_ExpiresWhenATimerWould(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var got, want atomic.Int64
		dog := New(func() { got.Add(1) })
		defer dog.Close()
		timer := time.AfterFunc(time.Hour, func() { want.Add(1) })
		timer.Stop()
		defer timer.Stop()
		random := rand.New(rand.NewPCG(1, 2))
		for step := range 5000 {
			duration := time.Duration(1+random.IntN(6)) * time.Second
			switch random.IntN(6) {
			case 0, 1:
				dog.Set(duration)
				timer.Reset(duration)
			case 2, 3:
				time.Sleep(duration)
			case 4:
				if dog.Clear() != timer.Stop() {
					t.Fatalf("step %d: Clear and Stop disagree", step)
				}
			case 5:
				dog.Close()
				timer.Stop()
			}
			synctest.Wait()
			if got.Load() != want.Load() {
				t.Fatalf("step %d: it has expired %d times, want %d", step, got.Load(), want.Load())
			}
		}
	})
}

func TestWatchdog_DoesNotMoveItsTimerForALaterDeadline(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		dog := New(func() { t.Error("it has expired") })
		defer dog.Close()
		want := time.Now().Add(time.Minute)
		for range 100 {
			dog.Set(time.Minute)
			time.Sleep(25 * time.Millisecond)
			dog.Clear()
		}
		if !dog.firesAt.Equal(want) {
			t.Errorf("the timer fires at %v, want %v", dog.firesAt, want)
		}
	})
}
