package gitapi_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// resolveOtherRefs lists branches, and resolves a branch or a commit with checks. The caller holds the lock.
func (w *world) resolveOtherRefs(f api.GitFetch, found *api.GitCommit) {
	if branch, ok := strings.CutPrefix(f.Ref, git.BranchPrefix); ok {
		found.Hash = w.branches[branch]
	} else if w.checks[f.Ref] != "" {
		found.Hash = f.Ref
	}
	found.Branches = map[string]string{}
	for name, commit := range w.branches {
		if git.MatchesBranch(strings.Fields(f.Branches), name) {
			found.Branches[name] = commit
		}
	}
}

func withBranches(allow ...string) api.GitSpec {
	spec := shop
	spec.PreviewBranches, spec.PreviewTTL, spec.PreviewAllow, spec.AgeKeys = []string{"feature/*"}, 50*time.Minute, allow, "shop_git"
	return spec
}

// inWorldWithBranches deploys the stack with previews, and runs the job that removes previews.
func inWorldWithBranches(t *testing.T, test func(*testing.T, *world)) {
	inWorld(t, func(t *testing.T, w *world) {
		ctx, cancel := context.WithCancel(t.Context())
		var collecting sync.WaitGroup
		collecting.Go(func() { _ = releaseapi.Run(ctx, w.Control) })
		defer collecting.Wait()
		defer cancel()
		w.followSpec(w.LimitedTo("shop"), withBranches())
		w.after(time.Minute, "a")
		test(t, w)
	})
}

func (w *world) followSpec(c *control.Control, spec api.GitSpec) {
	w.T.Helper()
	if _, err := gitapi.Follow(w.T.Context(), c, spec); err != nil {
		w.T.Fatal(err)
	}
}

// pushBranch moves a branch, or deletes it if commit is "", and calls the webhook.
func (w *world) pushBranch(name, commit string) {
	w.set(func() {
		if w.branches[name] = commit; commit == "" {
			delete(w.branches, name)
		}
	})
	w.push("a")
}

func (w *world) hasPreviews(want int) {
	w.T.Helper()
	if got := w.View().StackPreviews.Len(); got != want {
		w.T.Fatalf("there are %d previews, want %d: %+v", got, want, w.status().Branches)
	}
}

func TestPreviewFollowsItsBranch(t *testing.T) {
	inWorldWithBranches(t, func(_ *testing.T, w *world) {
		w.pushBranch("other", "o1")
		w.pushBranch("feature/ada/cart", "f1")
		w.after(11*time.Second, "f1")
		w.pushBranch("feature/ada/cart", "f2")
		w.depose()
		w.lead()
		w.after(2*time.Minute, "f2 interrupted", "f2")

		w.after(2 * time.Hour)
		w.hasPreviews(0)
		w.pushBranch("feature/ada/cart", "f3")
		w.after(time.Minute, "f3")

		w.set(func() { w.err = errors.New("no route to host") })
		w.pushBranch("feature/ada/cart", "")
		w.after(10 * time.Minute)
		w.hasPreviews(1)
		w.set(func() { w.err = nil })
		w.after(2 * time.Minute)
		w.hasPreviews(0)
	})
}

func TestFailedDownloadOfABranchGetsOneStatus(t *testing.T) {
	inWorldWithBranches(t, func(t *testing.T, w *world) {
		for _, next := range []string{"f1", "f2"} { // The second round has a running preview.
			w.depose()
			w.lead()
			w.set(func() { w.statuses = nil })
			w.pushBranch("feature/a", "truncated")
			w.after(10 * time.Minute)
			w.set(func() {
				if len(w.statuses) != 1 || !strings.Contains(w.statuses[0], "truncated failure no preview: the download has failed") {
					t.Errorf("the statuses are %q", w.statuses)
				}
			})
			w.pushBranch("feature/a", next)
			w.after(time.Minute, next)
		}
	})
}

func TestPreviewsAtTheQuota(t *testing.T) {
	inWorldWithBranches(t, func(t *testing.T, w *world) {
		requestsWhileIdle := func() (requests int) {
			w.set(func() { w.fetches, w.statuses = 0, nil })
			w.after(10 * time.Minute)
			w.set(func() { requests = w.fetches + len(w.statuses) })
			return requests
		}
		without := requestsWhileIdle()
		for i := range 10 {
			w.pushBranch(fmt.Sprint("feature/", i), "f")
		}
		w.after(time.Minute, slices.Repeat([]string{"f"}, 10)...)
		w.set(func() { w.statuses = nil })
		w.pushBranch("feature/late", "late")
		w.set(func() {
			want := []string{"t0ken late failure no preview: it cannot be created; see 'shoal stack status shop'"}
			if diff := cmp.Diff(want, w.statuses); diff != "" {
				t.Error(diff)
			}
		})
		if with := requestsWhileIdle(); with != without {
			t.Errorf("the git server gets %d requests with previews, and %d without", with, without)
		}
		w.pushBranch("feature/3", "")
		w.after(2*time.Minute, "late")
	})
}

func TestManualPreviewIsLeftAlone(t *testing.T) {
	inWorldWithBranches(t, func(t *testing.T, w *world) {
		w.pushBranch("feature/a", "f1")
		w.after(time.Minute, "f1")
		name := strings.TrimPrefix(w.status().Branches[0].Stack, "shop--")
		w.pushBranch("feature/a", "")
		w.after(time.Minute)
		if _, err := releaseapi.BeginPreview(t.Context(), w.Control, api.StackPreviewRequest{Of: "shop", Name: name}); err != nil {
			t.Fatal(err)
		}
		w.pushBranch("feature/a", "f2")
		w.after(time.Minute)
		w.pushBranch("feature/a", "")
		w.after(time.Minute)
		w.hasPreviews(1)
	})
}

func TestBranchGetsOnlyWhatTheOwnerAllows(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		request := network.CreateRequest{Name: "databases", CreateOptions: network.CreateOptions{Driver: api.OverlayDriver}}
		if _, err := networkapi.Create(t.Context(), w.Control, request); err != nil {
			t.Fatal(err)
		}
		owner := w.LimitedTo("shop")
		for _, privilege := range []string{"*", "secret", "secret:blog_git", "secret:*", "privileged", "bind:/", "volume:blog_data"} {
			_, err := gitapi.Follow(t.Context(), owner, withBranches(privilege))
			controltest.WantError(t, err, errdefs.IsPermissionDenied, "may not allow "+privilege)
		}
		type rights struct{ Original, Secret, Network, AgeKeys bool }
		observe := func(commit string) (got rights) {
			time.Sleep(time.Minute)
			w.pushBranch("feature/a", commit)
			g, _ := w.View().GitStacks.One(store.ByName, w.status().Branches[0].Stack)
			branch, err := w.For(g.Requester)
			if err != nil {
				t.Fatal(err)
			}
			_, err = branch.SecretData("shop_git", g.Stack)
			got.Secret, got.Original = err == nil, branch.May(access.Read, access.Services, "", "shop") == nil
			id := w.Create(controltest.Spec(g.Stack+"_"+commit, controltest.InStack(g.Stack))).ID
			got.Network = nil == w.ChangeAs(branch, id, func(s *swarm.ServiceSpec) {
				s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "databases"}}
			})
			w.set(func() { got.AgeKeys = !w.job.Keys.IsZero() })
			return got
		}
		w.followSpec(w.Control, withBranches())
		if diff := cmp.Diff(rights{}, observe("f1")); diff != "" {
			t.Errorf("with an administrator as the owner:\n%s", diff)
		}
		w.followSpec(owner, withBranches("secret:shop_git", "network:databases"))
		if diff := cmp.Diff(rights{Secret: true, Network: true, AgeKeys: true}, observe("f2")); diff != "" {
			t.Errorf("with --preview-allow:\n%s", diff)
		}
	})
}

func TestBranchGetsOnlyItsOwnDomains(t *testing.T) {
	inWorldWithBranches(t, func(t *testing.T, w *world) {
		w.Create(controltest.Spec("shop_web", controltest.InStack("shop", api.HTTPLabel, "shop.test, *.shop.test")))
		w.Create(controltest.Spec("blog_web", controltest.InStack("blog", api.HTTPLabel, "*.blog.test")))
		w.pushBranch("feature/a", "f1")
		g, _ := w.View().GitStacks.One(store.ByName, w.status().Branches[0].Stack)
		branch, err := w.For(g.Requester)
		if err != nil {
			t.Fatal(err)
		}
		id, name := w.Create(controltest.Spec(g.Stack+"_web", controltest.InStack(g.Stack))).ID, strings.TrimPrefix(g.Stack, "shop--")
		for domain, want := range map[string]bool{name + ".shop.test": true, "shop.test/a": false, "www.shop.test": false, name + ".blog.test": false} {
			if err := w.ChangeAs(branch, id, controltest.InStack(g.Stack, api.HTTPLabel, domain)); (err == nil) != want {
				t.Errorf("%s: got %v, want allowed: %t", domain, err, want)
			}
		}
	})
}
