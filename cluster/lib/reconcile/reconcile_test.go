package reconcile

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelay(t *testing.T) {
	for _, c := range []struct {
		first, limit time.Duration
		doublings    int
		want         time.Duration
	}{
		{3, 100, -1, 3},
		{3, 100, 0, 3},
		{3, 100, 5, 96},
		{3, 100, 6, 100},
		{3, 7, 1, 6},
		{200, 100, 0, 100},
		{0, 100, 70, 0},
		{time.Hour, math.MaxInt64, 40, math.MaxInt64},
		{time.Second, time.Minute, math.MaxInt, time.Minute},
	} {
		if got := Delay(c.first, c.limit, c.doublings); got != c.want {
			t.Errorf("Delay(%d, %d, %d) = %d, want %d", c.first, c.limit, c.doublings, got, c.want)
		}
	}
}

func TestAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		backoff := Backoff{Min: time.Second, Max: 10 * time.Second}
		var waits []float64
		last := time.Now()
		for attempt := range backoff.Attempts(ctx) {
			waits = append(waits, time.Since(last).Seconds())
			last = time.Now()
			switch attempt {
			case 7:
				backoff.Limit(3 * time.Second)
			case 9:
				backoff.Reset()
			case 11:
				cancel()
			}
		}
		if want := []float64{0, 1, 2, 4, 8, 10, 10, 3, 6, 1, 2}; !slices.Equal(waits, want) {
			t.Errorf("waited %v seconds, want %v", waits, want)
		}
		if waited := time.Since(last); waited != 0 {
			t.Errorf("the loop went on for %s after it was canceled", waited)
		}
	})
}

func TestJitterDoesNotAccumulate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backoff := Backoff{Min: 2 * time.Second, Max: time.Minute, Jitter: func(d time.Duration) time.Duration { return d / 2 }}
		started := time.Now()
		for attempt := range backoff.Attempts(t.Context()) {
			if attempt == 4 {
				break
			}
		}
		if waited := time.Since(started); waited != (1+2+4)*time.Second {
			t.Errorf("waited %s, want 7s", waited)
		}
	})
}

func TestWorkerFreesItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var workers Workers[string]
		work := func(context.Context) { time.Sleep(time.Second) }
		if !workers.Start(t.Context(), "a", work) || !workers.Start(t.Context(), "b", work) {
			t.Error("a free key got no worker")
		}
		if workers.Start(t.Context(), "a", work) {
			t.Error("a key got two workers")
		}
		workers.Wait()
		if !workers.Start(t.Context(), "a", work) {
			t.Error("the key of a worker that has returned is not free")
		}
		workers.Wait()
	})
}

func TestStoppedWorkerLeavesItsReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var workers Workers[string]
		slowToStop := func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Second)
		}
		<-workers.Stop("unknown")
		workers.Start(ctx, "a", slowToStop)
		workers.Start(ctx, "b", slowToStop)
		started := time.Now()
		done := workers.Stop("a")
		if !workers.Start(ctx, "a", slowToStop) {
			t.Error("the key of a stopped worker is not free")
		}
		<-done
		if waited := time.Since(started); waited != time.Second {
			t.Errorf("the worker was reported as done after %s, want 1s", waited)
		}
		workers.Retain(func(key string) bool { return key == "a" })
		if workers.Start(ctx, "a", slowToStop) {
			t.Error("the replacement has lost its key")
		}
		if !workers.Start(ctx, "b", slowToStop) {
			t.Error("Retain has not stopped the other worker")
		}
		cancel()
		workers.Wait()
	})
}

func TestSupervise(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		steadyRuns, failingRuns := 0, 0
		steady := func(ctx context.Context) error {
			steadyRuns++
			<-ctx.Done()
			return ctx.Err()
		}
		errFull := errors.New("disk full")
		failing := func(context.Context) error {
			failingRuns++
			switch failingRuns {
			case 3:
				time.Sleep(stableJobRun)
			case 4:
				return nil
			}
			return errFull
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var got []Failure
		Supervise(ctx, func(f Failure) { got = append(got, f) }, Job{"steady", steady}, Job{"failing", failing})
		want := []Failure{{"failing", errFull, minJobBackoff}, {"failing", errFull, 2 * minJobBackoff}, {"failing", errFull, minJobBackoff}}
		if !slices.Equal(got, want) || steadyRuns != 1 || failingRuns != 4 {
			t.Errorf("failures %v after %d and %d runs, want %v after 1 and 4", got, steadyRuns, failingRuns, want)
		}
	})
}
