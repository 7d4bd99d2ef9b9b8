package alert

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// deploy stores a finished deployment. Its result is a success, if the status has none.
func (w *world) deploy(s api.DeploymentStatus) {
	s.ID, s.Phase, s.EndedAt = api.NewID(), api.DeploymentFinished, time.Now()
	if s.Result == "" {
		s.Result = api.ReleaseSucceeded
	}
	w.Put(&api.StoredDeployment{Meta: api.Meta{ID: s.ID}, Status: s, Sequence: s.Release})
}

func TestSuccessfulDeployments(t *testing.T) {
	inWorld(t, func(w *world) {
		w.createRouted("shop")
		w.deploy(api.DeploymentStatus{Stack: "shop", Release: 1})
		w.expect(time.Minute) // By default, a receiver gets only problems.
		w.limitTo(api.ReceiverLimits{Stacks: []string{"shop"}, Kinds: []string{"*"}})
		w.deploy(api.DeploymentStatus{Stack: "blog", Release: 1})
		w.deploy(api.DeploymentStatus{Stack: "shop"}) // It has changed nothing.
		w.deploy(api.DeploymentStatus{Stack: "shop", Release: 2, Source: api.SourceOneOff})
		w.deploy(api.DeploymentStatus{Stack: "shop", Release: 3, Result: api.ReleaseFailed})
		w.expect(time.Minute)

		expectText := func(want string) {
			t.Helper()
			if _, text := formatAlertMessage("", w.expect(time.Minute, "deployed shop")[0]); !strings.HasPrefix(text, want) {
				t.Errorf("got %q, want %q", text, want)
			}
		}
		const commit = "0123456789012345678901234567890123456789"
		w.deploy(api.DeploymentStatus{Stack: "shop", Release: 4, Who: "ann", Checkout: api.Checkout{Commit: commit, State: api.CheckoutModified}})
		expectText("SUCCESS: release 4 of stack shop was deployed by ann\n  commit 0123456 with uncommitted changes\n  https://shop.example.com\n")

		w.depose()
		w.lead()
		g := &api.GitStack{Meta: api.Meta{ID: "g"}, GitSpec: api.GitSpec{Stack: "shop", URL: "https://git.example.com/shop"}}
		g.Live = &api.GitDeployment{Commit: commit, Author: "Bob", Subject: "Fix the cart", State: api.GitDeployed}
		w.Put(g)
		w.deploy(api.DeploymentStatus{Stack: "shop", Release: 5, Source: g.Source(commit)})
		expectText("SUCCESS: release 5 of stack shop was deployed\n  commit 0123456 by Bob: Fix the cart\n")

		release := &api.StoredRelease{Meta: api.Meta{ID: "r"}, Stack: "shop", Release: api.Release{Number: 6, Result: api.ReleaseConverging}}
		w.Put(api.Clone(release))
		w.deploy(api.DeploymentStatus{Stack: "shop", Release: 6, Result: api.ReleaseConverging, RollbackTo: 4})
		w.expect(time.Minute)
		release.Result = api.ReleaseSucceeded
		w.Put(release)
		expectText("SUCCESS: stack shop was rolled back to release 4\n")
		w.expect(2 * announceWithin)
	})
}
