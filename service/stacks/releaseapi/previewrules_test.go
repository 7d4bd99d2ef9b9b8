package releaseapi_test

import (
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

func TestPoliciesCoverPreviews(t *testing.T) {
	w := newWorld(t)
	w.mustPreview(w.Control, "x")
	w.Create(controltest.Spec("shop--x_early", controltest.InStack("shop--x")))
	w.Policy("ours", api.PolicySpec{Stacks: []string{"shop"}, Registries: []string{"registry.test/approved", api.BuildRegistry + "/shop"}})

	controltest.WantError(t, w.createIn(deploys("shop"), "shop--x", "web", 1), errdefs.IsPermissionDenied, "only images from registry.test/approved")
	// Despite its name, shop--y is a regular stack and not a preview environment.
	w.must(w.createIn(deploys("shop--y"), "shop--y", "web", 1))
	if problems, err := admission.TestPolicies(t.Context(), w.Control, ""); err != nil || len(problems) != 1 || problems[0].Service != "shop--x_early" {
		t.Errorf("policy test: %+v, %v", problems, err)
	}

	// A preview environment may build any image that its parent stack may build.
	w.must(admission.AdmitBuild(w.View(), "shop--x", api.BuildRepository("shop--x", "web")+":1"))
	w.Policy("ours", api.PolicySpec{Stacks: []string{"shop"}, Registries: []string{"registry.test/approved"}})
	err := admission.AdmitBuild(w.View(), "shop--x", api.BuildRepository("shop--x", "web")+":1")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "only images from")
}

func TestConditionsCoverPreviews(t *testing.T) {
	for condition, accepted := range map[string]bool{
		`stack != "shop"`:            false,
		`not (stack contains "--")`:  false,
		`stack != "blog"`:            true,
		`preview || stack != "shop"`: true,
	} {
		w := newWorld(t)
		w.mustPreview(w.Control, "x")
		w.Policy("rule", api.PolicySpec{Require: []api.Requirement{{Expr: condition}}})
		if err := w.createIn(deploys("shop"), "shop--x", "web", 1); (err == nil) != accepted {
			t.Errorf("%s: %v", condition, err)
		}
	}
}

func TestPatternWithOneDashCoversNoPreview(t *testing.T) {
	w := newWorld(t)
	w.set("web")
	early := w.LimitedTo("shop-*")
	w.mustPreview(w.Control, "b")
	w.Create(controltest.Spec("shop--b_db", controltest.InStack("shop--b")))

	others := w.LimitedTo("shop-*")
	_, err := control.FindService(others.Visible(), "shop--b_db")
	controltest.WantError(t, err, errdefs.IsNotFound, "shop--b_db")
	controltest.WantError(t, w.createIn(deploys("shop-*"), "shop--b", "web", 1), errdefs.IsPermissionDenied, "of stack shop--b")
	_, err = serviceapi.Create(t.Context(), early, controltest.Spec("shop--b_late", controltest.InStack("shop--b")), "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "is a preview of stack shop")
	_, err = w.preview(others, "c")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "of stack shop")
	controltest.WantError(t, w.createIn(deploys("shop-*"), "shop--c", "web", 1), errdefs.IsPermissionDenied, "are reserved for previews of stack shop")
	_, err = serviceapi.Create(t.Context(), w.LimitedTo("blog"), controltest.Spec("shop--c_web", controltest.InStack("blog")), "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "names that begin with shop--c_")

	// Regular stacks with two dashes in their name still match a token's stack pattern, including in the
	// scope that nodes enforce.
	w.Create(controltest.Spec("shop--old_web", controltest.InStack("shop--old")))
	w.must(w.createIn(deploys("shop-*"), "shop--old", "db", 1))
	w.must(w.createIn(deploys("shop-*"), "shop-eu", "web", 1))
	s, _ := w.View().Services.One(store.ByName, "shop-eu_web")
	if scope := s.Scope(); !scope.Owns("shop--old") || !scope.Owns("shop-us") || scope.Owns("shop--b") || scope.Owns("shop--later") {
		t.Errorf("scope %+v", scope)
	}
}

func TestPreviewsFollowQuota(t *testing.T) {
	w := newWorld(t)
	w.mustPreview(w.Control, "a")
	w.mustPreview(w.Control, "b")
	w.mustPreview(w.Control, "own")
	_, err := serviceapi.SetQuota(t.Context(), w.Control, api.QuotaChange{Stack: "shop--own", Tasks: new(50)})
	w.must(err)
	w.Put(&api.Role{Meta: api.Meta{ID: api.NewID()}, Name: "quotas", Rules: []api.Rule{{Verbs: []string{"*"}, Kinds: []string{"quota"}}}})
	limits := api.QuotaChange{Stack: "shop", Tasks: new(3), Ports: []api.PortRange{{First: 8000, Last: 8000}}}
	_, err = serviceapi.SetQuota(t.Context(), w.WithToken(api.TokenRequest{Role: "quotas"}), limits)
	w.must(err)

	_, err = releaseapi.BeginPreview(t.Context(), w.Control, api.StackPreviewRequest{Of: "shop", Name: "a", Allow: []api.Allowance{api.AllowPorts}})
	w.must(err)
	published := controltest.Spec("shop--a_web", controltest.InStack("shop--a"), controltest.Publish(controltest.Ingress(80, 9000)))
	_, err = serviceapi.Create(t.Context(), w.LimitedTo("shop"), published, "")
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "9000")
	w.must(w.createIn(deploys("shop"), "shop--own", "web", 10))
	w.must(w.createIn(deploys("shop"), "shop--a", "web", 2))
	w.must(w.createIn(deploys("shop"), "shop--b", "web", 1))
	w.Upgraded("node1", true)
	_, err = serviceapi.NewRun(t.Context(), w.Control, "shop--b_web", api.RunOptions{})
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "the previews of stack shop share the limits of its quota")

	w.must(serviceapi.RemoveQuota(t.Context(), w.Control, "shop"))
	_, err = serviceapi.Create(t.Context(), w.LimitedTo("shop"), controltest.Spec("shop--a_more", controltest.InStack("shop--a"), replicas(18)), "")
	w.must(err)
}
