package watchdog

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

func TestWatchdog_ExpiresWhenATimerWould(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			var got, want atomic.Int64
			dog := New(func() { got.Add(1) })
			defer dog.Close()
			timer := time.AfterFunc(time.Hour, func() { want.Add(1) })
			timer.Stop()
			defer timer.Stop()
			seconds := rapid.Map(rapid.IntRange(1, 6), func(n int) time.Duration { return time.Duration(n) * time.Second })
			for range 50 {
				switch rapid.SampledFrom([]string{"set", "set", "sleep", "sleep", "clear", "close"}).Draw(t, "action") {
				case "set":
					timeout := seconds.Draw(t, "timeout")
					dog.Set(timeout)
					timer.Reset(timeout)
				case "sleep":
					time.Sleep(seconds.Draw(t, "pause"))
				case "clear":
					if cleared, stopped := dog.Clear(), timer.Stop(); cleared != stopped {
						t.Fatalf("Clear returned %v, want %v", cleared, stopped)
					}
				case "close":
					dog.Close()
					timer.Stop()
				}
				synctest.Wait()
				if got.Load() != want.Load() {
					t.Fatalf("it has expired %d times, want %d", got.Load(), want.Load())
				}
			}
		})
	})
}

func TestWatchdog_DoesNotMoveItsTimerForALaterDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
