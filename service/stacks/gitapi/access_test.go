package gitapi_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// stored returns the git stack, with the values that its flags have in the stack's variables.
func (w *world) stored() *api.GitStack {
	g, _ := w.View().GitStacks.One(store.ByName, "shop")
	if g != nil {
		g = api.Clone(g)
		g.Env, g.Set = variableapi.GitFlags(w.View(), "shop", g.Env), variableapi.GitFlags(w.View(), "shop", g.Set)
	}
	return g
}

func TestInternalFilesAreNotFound(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const name = "acme/account.key"
		f := &api.File{Meta: api.Meta{ID: "key"}, Of: api.KindSecret, Number: 1}
		f.Spec.Name = name
		w.Put(f.Split([]byte("private"))[0], f)
		for _, c := range []*control.Control{w.Control, w.WithToken(api.TokenRequest{Role: access.Deploy}), w.LimitedTo("shop", "secret")} {
			for _, spec := range []api.GitSpec{{Credentials: name}, {StatusToken: name}, {AgeKeys: name}} {
				spec.Stack, spec.URL = shop.Stack, shop.URL
				_, err := gitapi.Follow(t.Context(), c, spec)
				controltest.WantError(t, err, errdefs.IsNotFound, "secret "+name+" not found")
			}
		}
		w.Put(&api.GitStack{Meta: api.Meta{ID: "old"}, GitSpec: api.GitSpec{Stack: "shop", URL: shop.URL, Credentials: name}})
		w.after(time.Hour)
		if s := w.status(); w.fetches > 0 || !strings.Contains(s.Problem, "not found") {
			t.Errorf("a stored stack has sent the file %d times, with the problem %q", w.fetches, s.Problem)
		}
	})
}

func TestChangedSpecKeepsNothingOfTheAdministrator(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ofAdmin := api.GitSpec{Stack: "shop", URL: shop.URL, Path: ".", Credentials: "blog_git", AgeKeys: "blog_git", Env: []string{"A=secret"}}
		ci := w.LimitedTo("shop")
		for _, spec := range []api.GitSpec{{}, {Ref: "other"}, {Files: []string{"other.yml"}}, {Env: []string{"B=1"}}, {Credentials: "shop_git"}} {
			if _, err := gitapi.Follow(t.Context(), w.Control, ofAdmin); err != nil {
				t.Fatal(err)
			}
			w.after(time.Second)
			_, err := gitapi.Follow(t.Context(), ci, ofAdmin)
			controltest.WantError(t, err, errdefs.IsNotFound, "secret blog_git not found")
			spec.Stack, spec.URL, spec.Path = "shop", shop.URL, "."
			if _, err := gitapi.Follow(t.Context(), ci, spec); err != nil {
				t.Fatal(err)
			}
			w.after(time.Minute, "a interrupted", "a")
			if g := w.stored(); !reflect.DeepEqual(g.GitSpec, spec) || !strings.HasSuffix(g.Last.Output, "as "+ci.Caller().Name+"\n") {
				t.Errorf("got %+v for %+v, want %+v", g.GitSpec, g.Requester, spec)
			}
		}
	})
}

func TestLoginOfAPersonKeepsDeploying(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.AcceptLogins("group=devs:deploy@shop")
		w.follow(w.LogIn("17", map[string]any{"groups": []any{"devs"}}))
		w.after(100*time.Hour, "a")
		w.push("b")
		w.after(time.Minute, "b")
	})
}

func TestJobDeploysOneCommit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.AcceptLogins("sub=*:deploy@shop")
		job := w.LogIn("repo:acme/shop", nil)
		_, err := gitapi.Follow(t.Context(), job, shop)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "login of a CI job")
		if w.fetches > 0 {
			t.Errorf("%d fetches for a refused request", w.fetches)
		}

		pinned := shop
		pinned.Ref = strings.Repeat("a", 40)
		w.set(func() { w.head = pinned.Ref })
		if _, err := gitapi.Follow(t.Context(), job, pinned); err != nil {
			t.Fatal(err)
		}
		w.after(time.Minute, pinned.Ref)
		_, err = gitapi.Follow(t.Context(), job, shop)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "login of a CI job")

		w.set(func() { w.fetches, w.err = 0, errors.New("must not be asked") })
		w.push("b")
		w.after(time.Hour)
		if s := w.status(); w.fetches > 0 || s.Problem != "" || !s.CheckFinished(s.Asked) {
			t.Errorf("%d more fetches: %+v", w.fetches, s)
		}
	})
}

func TestStoredStackOfAJobKeepsDeploying(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.AcceptLogins("sub=*:deploy@shop")
		w.Put(&api.GitStack{Meta: api.Meta{ID: "old"}, GitSpec: shop, Requester: w.LogIn("repo:acme/shop", nil).Requester()})
		w.after(time.Hour, "a")
		w.push("b")
		w.after(time.Minute, "b")

		job := w.LogIn("repo:acme/shop", nil)
		w.follow(job) // The CI pipeline repeats the same command in every run.
		w.after(time.Minute, "b")
		otherURL, otherRef := shop, shop
		otherURL.URL += "2"
		otherRef.Ref = "other"
		for _, spec := range []api.GitSpec{otherURL, otherRef} {
			_, err := gitapi.Follow(t.Context(), job, spec)
			controltest.WantError(t, err, errdefs.IsPermissionDenied, "login of a CI job")
		}
		_, err := gitapi.Follow(t.Context(), w.LogIn("repo:acme/other", nil), shop)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "login of a CI job")
	})
}
