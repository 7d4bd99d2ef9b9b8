package hookapi_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/stacks/hookapi"
)

func (w *world) must(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

// setRole defines the role "ci", which allows the given verbs on the services of one stack.
func (w *world) setRole(stack string, verbs ...string) {
	w.T.Helper()
	role := api.Role{Name: "ci", Rules: []api.Rule{{Verbs: verbs, Kinds: []string{"service"}, Stacks: []string{stack}}}}
	w.must(clusterapi.SetRole(w.T.Context(), w.Control, role))
}

// putGitStack stores a git deployment of the stack "shop" that was set up by an administrator.
func (w *world) putGitStack() {
	last := &api.GitDeployment{Commit: "c0ffee", State: api.GitDeployed}
	w.Put(&api.GitStack{Meta: api.Meta{ID: "g"}, GitSpec: api.GitSpec{Stack: "shop"}, Looked: 100, Last: last})
}

func TestCreatorWithoutAccessGetsOnlyTheRefusal(t *testing.T) {
	losses := map[string]func(w *world, token string){
		"was removed":            func(w *world, token string) { w.must(clusterapi.RemoveToken(w.T.Context(), w.Control, token)) },
		"expired on":             func(*world, string) { time.Sleep(2 * time.Hour) },
		"may not update service": func(w *world, _ string) { w.setRole("blog", "*") },
		"may not read service":   func(w *world, _ string) { w.setRole("shop", "update") },
	}
	for want, lose := range losses {
		for _, target := range []string{"service", "stack", "git"} {
			inWorld(t, func(t *testing.T, w *world) {
				spec := api.HookSpec{Stack: "shop"}
				switch target {
				case "service":
					spec = api.HookSpec{Service: "shop_web"}
				case "git":
					w.putGitStack()
				}
				w.setRole("shop", "*")
				ci := w.WithToken(api.TokenRequest{Role: "ci", Expiry: time.Hour})
				id := w.create(ci, spec)
				w.ends(id, api.HookSucceeded, "")
				lose(w, ci.Caller().Name)
				if listed := hookapi.List(w.Control)[0]; !strings.Contains(listed.Problem, want) {
					t.Errorf("%s, listed before the next call: %+v", target, listed)
				}
				w.push("b", nil)
				got := w.ends(id, api.HookFailed, want)
				h, _ := w.View().Hooks.Get(id)
				refusal := api.HookResult{State: api.HookFailed, Error: got.Error}
				if at := hookapi.Acknowledge(w.Control, h); !reflect.DeepEqual(got, refusal) || !reflect.DeepEqual(at, refusal) {
					t.Errorf("%s: got %+v, and without waiting %+v", target, got, at)
				}
				time.Sleep(time.Minute)
				w.runs("shop_web", "a")
				if g, ok := w.View().GitStacks.Get("g"); ok && g.Asked != 1 {
					t.Errorf("%s: the repository was asked for %d times", want, g.Asked)
				}
			})
		}
	}
}

func TestAccessEndsWhileACallWaits(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ci := w.LimitedTo("shop")
		id := w.create(ci, api.HookSpec{Stack: "shop"})
		w.push("b", nil)
		w.ends(id, api.HookSucceeded, "")
		w.updateIs("shop_web", swarm.UpdateStateUpdating)
		round, result := w.call(id), make(chan api.HookResult, 1)
		go func() { result <- hookapi.Wait(t.Context(), w.Control, id, round) }()
		time.Sleep(time.Minute)
		w.must(clusterapi.RemoveToken(t.Context(), w.Control, ci.Caller().Name))
		w.updateIs("shop_web", swarm.UpdateStateCompleted)
		if got := <-result; !strings.Contains(got.Error, "was removed") || got.Images != nil {
			t.Errorf("got %+v", got)
		}
	})
}

// Calling the webhook only makes the leader check the git repository sooner. The call changes neither what is
// deployed nor whose permissions the deployment uses.
func TestHookOfAnotherCallersGitStack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.putGitStack()
		before, _ := w.View().GitStacks.Get("g")
		w.ends(w.create(w.LimitedTo("shop"), api.HookSpec{Stack: "shop"}), api.HookSucceeded, "")
		after, _ := w.View().GitStacks.Get("g")
		want := *before
		want.Meta, want.Asked = after.Meta, before.Asked+1
		if !reflect.DeepEqual(*after, want) {
			t.Errorf("got %+v, want %+v", *after, want)
		}
	})
}

func TestNames(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		named := func(by *control.Control, spec api.HookSpec, want string) {
			t.Helper()
			id := w.create(by, spec)
			if h, _ := w.View().Hooks.Get(id); h.Name != want {
				t.Errorf("%+v is named %s, want %s", spec, h.Name, want)
			}
		}
		shop := w.LimitedTo("shop")
		w.LimitedTo("shop_eu")
		named(w.Control, api.HookSpec{Name: "anything", Stack: "blog"}, "anything")
		named(w.WithToken(api.TokenRequest{Role: access.Deploy}), api.HookSpec{Name: "github", Stack: "blog"}, "github")
		for _, name := range []string{"blog", "blog_web", "blog--pr-1", "shop_eu", "shop_eu_web"} {
			_, err := hookapi.Create(t.Context(), shop, api.HookSpec{Name: name, Stack: "shop"})
			controltest.WantError(t, err, errdefs.IsPermissionDenied, "such as shop_"+name)
		}
		named(shop, api.HookSpec{Stack: "shop"}, "shop")
		named(shop, api.HookSpec{Name: "gitlab", Stack: "shop"}, "gitlab")
		named(shop, api.HookSpec{Service: "shop_web"}, "shop_web")
		named(shop, api.HookSpec{Service: w.named("shop_worker").ID}, "shop_worker")
		named(shop, api.HookSpec{Name: "shop_git_hub", Stack: "shop"}, "shop_git_hub")
		_, err := hookapi.Create(t.Context(), shop, api.HookSpec{Stack: "shop"})
		controltest.WantError(t, err, errdefs.IsAlreadyExists, "webhook shop already exists")

		controltest.MustCreate(t, shop, controltest.Spec("blog", controltest.InStack("shop")))
		named(shop, api.HookSpec{Service: "blog"}, "shop_blog")
		named(w.LimitedTo("blog"), api.HookSpec{Stack: "blog"}, "blog")

		// A webhook that existed before a stack with the same name keeps its name and still works. It does
		// not prevent that stack from creating its own webhook.
		w.Put(&api.Hook{Meta: api.Meta{ID: "old"}, HookSpec: api.HookSpec{Name: "wiki", Stack: "shop", Service: "shop_web"}, Requester: shop.Requester()})
		w.ends("old", api.HookSucceeded, "")
		w.Create(controltest.Spec("wiki_web", controltest.InStack("wiki")))
		named(w.LimitedTo("wiki"), api.HookSpec{Stack: "wiki"}, "wiki_wiki")
		w.must(hookapi.Remove(t.Context(), shop, "wiki"))
	})
}

func TestLogins(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.AcceptLogins("sub=*:deploy@shop")
		job := w.LogIn("repo:acme/shop", nil)
		_, err := hookapi.Create(t.Context(), job, api.HookSpec{Stack: "shop"})
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "login of a CI job")

		ofPerson := w.create(w.LogIn("17", map[string]any{"email": "ann@example.com"}), api.HookSpec{Stack: "shop"})
		w.Put(&api.Hook{Meta: api.Meta{ID: "old"}, HookSpec: api.HookSpec{Name: "stored", Stack: "shop"}, Requester: job.Requester()})
		time.Sleep(100 * time.Hour)
		for id, letter := range map[string]string{ofPerson: "b", "old": "c"} {
			w.push(letter, nil)
			w.ends(id, api.HookSucceeded, "")
			w.runs("shop_web", letter)
		}
		if all := hookapi.List(w.Control); len(all) != 2 || all[0].Creator != "login ann@example.com" || all[1].Creator != "login repo:acme/shop" {
			t.Errorf("listed: %+v", all)
		}
		w.AcceptLogins("sub=17:deploy@shop")
		w.ends("old", api.HookFailed, "has no role")
	})
}

func TestRotateGivesTheCallersRights(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		before, err := hookapi.Create(t.Context(), w.Control, api.HookSpec{Stack: "shop"})
		w.must(err)
		w.setRole("shop", "read")
		ci := w.WithToken(api.TokenRequest{Role: "ci"})
		if got, err := hookapi.Rotate(t.Context(), ci, "shop"); !errdefs.IsPermissionDenied(err) || got.Secret != "" {
			t.Fatalf("a reader got %+v, %v", got, err)
		}
		w.setRole("shop", "*")
		after, err := hookapi.Rotate(t.Context(), ci.Refreshed(), "shop")
		w.must(err)
		stored, _ := w.View().Hooks.Get(before.ID)
		if after.Secret == before.Secret || stored.Secret.Reveal() != after.Secret || stored.Requester.Name != ci.Caller().Name {
			t.Errorf("%+v was rotated to %+v", before, after)
		}
	})
}

func TestJobLoginWithAutoDeploy(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		role := &api.Role{Meta: api.Meta{ID: "role"}}
		role.Name = "pipeline"
		role.Rules = control.FindRole(w.View(), "deploy").Rules
		role.Allow = []string{api.PrivilegeAutoDeploy}
		w.Put(role)
		w.AcceptLogins("sub=*:deploy@shop", "sub=*:pipeline@blog")
		_, err := hookapi.Create(t.Context(), w.LogIn("repo:acme/shop", nil), api.HookSpec{Stack: "shop"})
		controltest.WantError(t, err, errdefs.IsPermissionDenied, api.PrivilegeAutoDeploy)

		w.AcceptLogins("sub=*:pipeline@shop")
		job := w.LogIn("repo:acme/shop", nil)
		w.ends(w.create(job, api.HookSpec{Stack: "shop"}), api.HookSucceeded, "")
		if control.OutlivesJobLogin(w.View(), job.Requester(), "shop") {
			t.Error("doctor would warn about the webhook")
		}
	})
}
