package target

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// throttled returns the error for a 503 with a Retry-After header.
func throttled(retryAfter string) error {
	return new(s3).failure(&http.Response{
		StatusCode: http.StatusServiceUnavailable,
		Header:     http.Header{"Retry-After": {retryAfter}},
		Body:       io.NopCloser(strings.NewReader("<Error><Code>SlowDown</Code></Error>")),
	})
}

// callDuringOutage makes a call to a backup target in simulated time, and fails every attempt until the
// outage is over. It returns the start time of each attempt.
func callDuringOutage(t *testing.T, verb string, outage time.Duration, failure error) (attempts []time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		_, err = call(t.Context(), &Target{retries: defaultRetries()}, verb, "a", 0, func(context.Context) (any, error) {
			attempts = append(attempts, time.Since(start))
			if time.Since(start) < outage {
				return nil, failure
			}
			return nil, nil
		})
	})
	return attempts, err
}

func TestRetriesOutlastAnOutage(t *testing.T) {
	unreachable := transient{errors.New("connection refused")}
	for _, c := range []struct {
		verb    string
		failure error
	}{{"write", unreachable}, {"write", throttled("")}, {verbOpen, throttled("")}} {
		if attempts, err := callDuringOutage(t, c.verb, 4*time.Minute, c.failure); err != nil || len(attempts) > 25 {
			t.Errorf("%s after %v: %d attempts, %v", c.verb, c.failure, len(attempts), err)
		}
		attempts, err := callDuringOutage(t, c.verb, time.Hour, c.failure)
		if !errors.Is(err, c.failure) || !strings.Contains(err.Error(), "attempts in") || attempts[len(attempts)-1] > 5*time.Minute {
			t.Errorf("%s after %v: attempts at %v, %v", c.verb, c.failure, attempts, err)
		}
	}
	if attempts, err := callDuringOutage(t, verbOpen, time.Hour, unreachable); err == nil || attempts[len(attempts)-1] > 10*time.Second {
		t.Errorf("a mistyped port: attempts at %v, %v", attempts, err)
	}
}

func TestRetryAfter(t *testing.T) {
	first, err := callDuringOutage(t, "write", time.Second, throttled("90"))
	if err != nil || len(first) != 2 || first[1] < 90*time.Second || first[1] > 91*time.Second {
		t.Fatalf("attempts at %v, %v", first, err)
	}
	if second, _ := callDuringOutage(t, "write", time.Second, throttled("90")); second[1] == first[1] {
		t.Errorf("no jitter: two calls return after %s", first[1])
	}
	attempts, err := callDuringOutage(t, "write", time.Second, throttled("3600"))
	if len(attempts) != 1 || err == nil || !strings.Contains(err.Error(), "asks to wait 1h0m0s") {
		t.Errorf("attempts at %v, %v", attempts, err)
	}
}

func TestSlowAttemptsAreRepeated(t *testing.T) {
	if _, err := defaultRetries().next(failures{count: minAttempts - 1, last: transient{io.EOF}, elapsed: time.Hour}); err != nil {
		t.Error(err)
	}
}

func TestRetryingNamesTheErrorUntilTheCallReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target, failure := &Target{retries: defaultRetries()}, throttled("")
		var seen []error
		_, err := call(t.Context(), target, "write", "a", 0, func(context.Context) (any, error) {
			seen = append(seen, target.Retrying())
			if len(seen) == 1 {
				return nil, failure
			}
			return nil, nil
		})
		if err != nil || seen[0] != nil || !errors.Is(seen[1], failure) || target.Retrying() != nil {
			t.Errorf("the attempts saw %v; the call returned %v, and left %v", seen, err, target.Retrying())
		}
	})
}
