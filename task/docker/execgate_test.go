package docker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestCommandsAndPausesWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gate execGate
		last := time.Now()
		expectWait := func(what string, want time.Duration) {
			t.Helper()
			if got := time.Since(last); got != want {
				t.Errorf("%s has waited for %s, want %s", what, got, want)
			}
			last = time.Now()
		}
		start := func(containerID string, takes time.Duration) {
			end := time.Now().Add(takes)
			s := &execStart{containerID: containerID, isPending: func(context.Context) bool { return time.Now().Before(end) }}
			if err := gate.enter(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		db := []string{"db"}

		start("db", time.Second)
		start("web", time.Hour)
		release := gate.hold(t.Context(), db)
		expectWait("a pause during a start", time.Second)

		start("web", 0)
		expectWait("a command in another container", 0)
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if err := gate.enter(canceled, &execStart{containerID: "db"}); !errors.Is(err, context.Canceled) {
			t.Errorf("a canceled command has ended with %v", err)
		}
		time.AfterFunc(time.Second, release)
		start("db", time.Hour)
		expectWait("a command during a pause", time.Second)

		gate.hold(t.Context(), db)()
		expectWait("a pause during a start that hangs", execStartTimeout)
		gate.hold(t.Context(), db)()
		expectWait("the next pause", 0)
	})
}
