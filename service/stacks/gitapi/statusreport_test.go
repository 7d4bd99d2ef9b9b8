package gitapi_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

func (w *world) refuseStatuses(refuses bool) {
	w.set(func() {
		w.statusErr = nil
		if refuses {
			w.statusErr = errors.New("the git server answered 503")
		}
	})
}

// wantStatuses checks the statuses that were set since the last call.
func (w *world) wantStatuses(want ...string) {
	w.T.Helper()
	var got []string
	w.set(func() { got, w.statuses = w.statuses, nil })
	if !slices.Equal(got, want) {
		w.T.Errorf("the statuses are %q, want %q", got, want)
	}
}

// beginDeployment leaves the commit "a" with the status "pending".
func (w *world) beginDeployment() {
	w.T.Helper()
	w.follow(w.Control)
	w.after(time.Second)
	w.wantStatuses("t0ken a pending deploying")
}

func TestFailureNamesServicesAndQuotesNothing(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.set(func() { w.head = "unhealthy" })
		w.follow(w.Control)
		w.after(time.Second)
		w.Put(&api.StoredDeployment{Meta: api.Meta{ID: "d1"}, Status: api.DeploymentStatus{
			Stack: "shop", Source: shop.Source("unhealthy"), Time: w.Now(), Phase: api.DeploymentFinished, Result: api.ReleaseFailed,
		}})
		w.Put(&api.DeploymentLog{Meta: api.Meta{ID: "d1"}, Error: &api.DeploymentError{Services: []api.FailedService{
			{Name: "shop_web", Result: api.ReleaseRolledBack, Reason: "invalid password s3cret"},
			{Name: "shop_db", Result: api.ReleaseFailed, Reason: "invalid password s3cret"},
		}}})
		w.after(time.Minute, "unhealthy")
		w.wantStatuses("t0ken unhealthy pending deploying",
			"t0ken unhealthy failure failed: shop_web (rolled back), shop_db; see 'shoal stack status shop'")
	})
}

func TestResultIsRetried(t *testing.T) {
	for name, changesLeader := range map[string]bool{"by the same leader": false, "by the next leader": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.beginDeployment()
				w.refuseStatuses(true)
				w.after(24*time.Hour, "a")
				if got := w.status().Last.Unreported; !strings.Contains(got, "503") || w.refusedStatuses > 35 {
					t.Errorf("the problem is %q after %d attempts", got, w.refusedStatuses)
				}
				if changesLeader {
					w.depose()
					w.lead()
				}
				w.refuseStatuses(false)
				w.after(24 * time.Hour)
				w.wantStatuses("t0ken a success deployed")
				if s := w.status(); s.Last.Unreported != "" || s.Live.Unreported != "" {
					t.Errorf("the problems are %q and %q", s.Last.Unreported, s.Live.Unreported)
				}
			})
		})
	}
}

func TestStatusOfReplacedCommitIsRetried(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.beginDeployment()
		w.refuseStatuses(true)
		w.push("b")
		w.refuseStatuses(false)
		w.after(time.Hour, "a interrupted", "b")
		w.wantStatuses("t0ken b success deployed", "t0ken a error a later deployment has replaced this deployment")
	})
}

func TestUnsentStatusIsNotSentToAnotherRepository(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.beginDeployment()
		w.refuseStatuses(true)
		w.after(time.Hour, "a")
		other := shop
		other.URL = "https://other.example.com/shop"
		w.set(func() { w.head = "b" })
		w.followSpec(w.Control, other)
		w.after(time.Second)
		w.refuseStatuses(false)
		w.after(3*time.Hour, "b")
		w.wantStatuses("t0ken b success deployed")
	})
}

func TestUnfollowEndsTheStatusOfAnEarlierLeader(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.beginDeployment()
		w.depose()
		w.set(func() { w.err = errors.New("no such branch") })
		w.lead()
		w.after(time.Minute, "a interrupted")
		if err := gitapi.Unfollow(t.Context(), w.Control, "shop"); err != nil {
			t.Fatal(err)
		}
		w.wantStatuses("t0ken a error the stack no longer deploys from this repository")
	})
}

func TestStatusOfPreviewNamesItsBranch(t *testing.T) {
	inWorldWithBranches(t, func(t *testing.T, w *world) {
		for _, commit := range []string{"f1", "truncated"} {
			w.set(func() { w.statusRef = "" })
			w.pushBranch("feature/a", commit)
			w.set(func() {
				if w.statusRef != "refs/heads/feature/a" {
					t.Errorf("the status of %s has the ref %q", commit, w.statusRef)
				}
			})
			time.Sleep(time.Minute)
		}
	})
}
