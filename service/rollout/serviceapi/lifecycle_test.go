package serviceapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func createWithLabels(w *controltest.World, labels ...string) error {
	spec := controltest.Spec("shop_web", controltest.Image("acme/web:1"), controltest.InStack("shop", labels...))
	_, err := serviceapi.Create(w.T.Context(), w.Control, spec, "")
	return err
}

func TestInvalidHooks(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	for value, want := range map[string]string{
		"a | b":                           "without shell operators",
		"[]":                              "from 1 to 16 hooks",
		"[{}]":                            "hook 1: command is missing",
		`[{"cmd":["a"]}]`:                 `unknown field "cmd"`,
		`[{"command":["a"]}] b`:           "text after",
		`[{"command":["a"],"image":"b"}]`: "cannot have an image",
		`[{"command":["a"],"environment":["B"]}]`: "NAME=VALUE",
	} {
		controltest.WantError(t, createWithLabels(w, api.PreStopLabel, value), errdefs.IsInvalidArgument, want)
	}
	for _, stage := range api.LifecycleStages() {
		err := createWithLabels(w, stage.Label(), `[{"command":["a"],"privileged":true}]`)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "--allow-privileged")
	}
}

func TestPoliciesApplyToHooks(t *testing.T) {
	w, facts := controltest.NewPolicyWorld(t)
	w.Upgraded("node1", true)
	w.Policy("user", api.PolicySpec{Require: []api.Requirement{{Expr: `spec.TaskTemplate.ContainerSpec.User != "root"`}}})
	err := createWithLabels(w, api.PostStartLabel, `[{"command":["a"],"user":"root"}]`)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "post_start hook 1")

	w.Policy("signed", api.PolicySpec{Signers: api.Signers{Keys: []string{facts.Public(t)}}})
	facts.Signed[controltest.DigestFor("acme/web:1")] = true
	const hook = `[{"image":"acme/tool:1234"}]`
	controltest.WantError(t, createWithLabels(w, api.PreStartLabel, hook),
		errdefs.IsPermissionDenied, "refuses image acme/tool:1234")
	digest := controltest.DigestFor("acme/tool:1234")
	facts.Signed[digest] = true
	s := w.Create(controltest.Spec("shop_web", controltest.Image("acme/web:1"),
		controltest.InStack("shop", api.PreStartLabel, hook)))
	if got := api.PreStart.Hooks(s.Spec.Labels)[0].Image; got != "acme/tool:1234@"+digest {
		t.Errorf("the hook has the image %s, and not the one that was checked", got)
	}
}

func TestHooksFollowPromotionAndRollback(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	s := w.Create(controltest.Spec("shop_web", controltest.InStack("shop", api.PreStopLabel, "old")))
	w.Create(controltest.Spec("shop_canary",
		controltest.InStack("shop", api.PreStopLabel, "new", api.CanaryOfLabel, "shop_web", api.CanaryLabel, "10%")))
	expect := func(err error, want string) {
		t.Helper()
		if got := w.Service(s.ID).Spec.Labels[api.PreStopLabel]; err != nil || got != want {
			t.Fatalf("the hook is %q, want %q: %v", got, want, err)
		}
	}
	expect(serviceapi.Promote(t.Context(), w.Control, s.ID, "shop_canary"), "new")
	expect(w.RollBackTo(s.ID, "1"), "old")
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels[api.PreStopLabel] = "hotfix" })
	controltest.WantError(t, serviceapi.Promote(t.Context(), w.Control, s.ID, "shop_canary"),
		errdefs.IsFailedPrecondition, "have both changed since the canary was started: label shoal.pre-stop")
}
