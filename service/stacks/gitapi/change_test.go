package gitapi_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

func TestKeptVariables(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ci := w.LimitedTo("shop")
		change := api.GitChange{GitSpec: api.GitSpec{URL: shop.URL, Env: []string{"A=1"}}, Keep: []string{"password"}}
		refused := func(c *control.Control, change api.GitChange, want string) {
			t.Helper()
			_, err := gitapi.Update(t.Context(), c, "shop", change)
			controltest.WantError(t, err, errdefs.IsInvalidArgument, want)
			_, err = gitapi.Plan(t.Context(), c, "shop", change)
			controltest.WantError(t, err, errdefs.IsInvalidArgument, want)
		}
		for author, other := range map[*control.Control]*control.Control{w.Control: ci, ci: w.Control} {
			w.follow(author)
			refused(other, change, "another user")
			refused(author, api.GitChange{GitSpec: api.GitSpec{URL: shop.URL + "2"}, Keep: change.Keep}, "another repository")
			refused(author, api.GitChange{GitSpec: change.GitSpec, Keep: []string{"B"}}, "no such variable")
			refused(author, api.GitChange{GitSpec: shop, Keep: change.Keep}, "new value")
			_, err := gitapi.Update(t.Context(), author, "shop", change)
			if g := w.stored(); err != nil || !slices.Equal(g.Set, shop.Set) || !slices.Equal(g.Env, change.Env) {
				t.Errorf("stored %+v, %v", g.GitSpec, err)
			}
		}
	})
}

func TestPlanChangesNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		time.Sleep(time.Second)
		ci := w.LimitedTo("shop")
		plan, err := gitapi.Plan(t.Context(), ci, "shop", api.GitChange{GitSpec: shop})
		if err != nil || plan.Commit != "a" || !w.job.DryRun || w.stored() != nil || len(w.statuses) > 0 {
			t.Errorf("planned commit %q with the job %+v and the statuses %v: %v", plan.Commit, w.job, w.statuses, err)
		}
		if !slices.Equal(w.guarded, []bool{true}) {
			t.Errorf("the connections of a limited token were guarded: %v", w.guarded)
		}
		_, err = gitapi.Plan(t.Context(), ci, "shop", api.GitChange{GitSpec: api.GitSpec{URL: shop.URL, Credentials: "blog_git"}})
		controltest.WantError(t, err, errdefs.IsNotFound, "secret blog_git not found")
	})
}

func TestPlainHTTPNeedsConsent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		time.Sleep(time.Second)
		send := func(to *endpoint.Spec, query string) error {
			handlers := gitapi.Feature(gitapi.Leader{}).Endpoints
			i := slices.IndexFunc(handlers, func(h feature.Handler) bool { return h.Spec == to })
			_, err := handlers[i].Serve(feature.Request{
				HTTP:    httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/"+query, nil),
				Control: w.Control,
				Ref:     "shop",
				ReadBody: func(into any) error {
					return json.Unmarshal([]byte(`{"URL": "http://git.example.com/shop", "Credentials": "blog_git"}`), into)
				},
			})
			return err
		}
		for _, to := range []*endpoint.Spec{endpoint.PlanGitStack.Spec, endpoint.UpdateGitStack.Spec} {
			fetches := len(w.guarded)
			controltest.WantError(t, send(to, ""), errdefs.IsInvalidArgument, "secret blog_git is sent unencrypted")
			if len(w.guarded) > fetches {
				t.Errorf("%s has read the repository", to.Name)
			}
			if err := send(to, "?allow-http=true"); err != nil {
				t.Errorf("%s: %v", to.Name, err)
			}
		}
	})
}
