package gitapi_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

func (w *world) readChecks(_ context.Context, q git.CheckQuery) (states map[string]api.GitCheckState, err error) {
	w.set(func() {
		w.checkReads++
		states, err = map[string]api.GitCheckState{"test": w.checks[q.Commit], "lint": api.GitCheckFailed}, w.checksErr
	})
	return states, err
}

func (w *world) followWithChecks() {
	spec := shop
	spec.WaitForChecks = []string{"test"}
	if _, err := gitapi.Follow(w.T.Context(), w.Control, spec); err != nil {
		w.T.Fatal(err)
	}
}

func (w *world) waits(want string) {
	w.T.Helper()
	if got := w.status().Waiting; got == nil || !strings.Contains(got.String(), want) {
		w.T.Fatalf("the stack waits for %v, want %q", got, want)
	}
}

func TestCommitWaitsForChecks(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.followWithChecks()
		w.after(time.Hour)
		w.waits("commit a waits for check test (missing); its other checks are: lint")
		w.set(func() { w.checks["a"] = api.GitCheckFailed })
		w.after(time.Hour)
		w.waits("test (failed)")
		w.set(func() { w.checks["a"] = api.GitCheckSucceeded })
		w.after(2*time.Minute, "a")

		w.push("b")
		w.push("c")
		w.set(func() { w.checks["b"], w.checks["c"] = api.GitCheckSucceeded, api.GitCheckPending })
		w.depose()
		w.lead()
		w.after(5 * time.Minute)
		w.waits("commit c waits for check test (pending)")
		w.set(func() { w.checks["c"] = api.GitCheckSucceeded })
		w.after(30*time.Second, "c")
	})
}

func TestNewVariableDoesNotDeployWaitingCommit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.checks["a"] = api.GitCheckSucceeded
		w.followWithChecks()
		w.after(time.Minute, "a")
		w.push("b")
		if _, err := variableapi.Change(t.Context(), w.Control, "shop", api.VariableChange{Generate: []string{"KEY"}}); err != nil {
			t.Fatal(err)
		}
		w.after(time.Hour, "a")
		w.waits("commit b")
	})
}

func TestChecksAreNotReadDuringRateLimit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.checks["a"], w.checksErr = api.GitCheckSucceeded, &git.RateLimitError{Wait: 20 * time.Minute}
		w.followWithChecks()
		w.after(time.Minute)
		w.set(func() { w.checksErr = nil })
		w.push("a")
		w.after(18 * time.Minute)
		w.waits("rate limit")
		w.after(time.Hour, "a")
		w.set(func() {
			if w.checkReads != 2 {
				t.Errorf("the checks were read %d times, want 2", w.checkReads)
			}
		})
	})
}
