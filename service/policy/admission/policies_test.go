package admission_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func TestSignedImages(t *testing.T) {
	w, f := controltest.NewPolicyWorld(t)
	f.Away = errors.New("registry away")
	running := w.Create(controltest.Spec("old", controltest.Image("acme/old:v1")))
	if len(f.Asked) > 0 {
		t.Errorf("without policies, a registry was asked: %v", f.Asked)
	}
	w.Policy("signed", api.PolicySpec{Signers: api.Signers{Keys: []string{f.Public(t)}}})

	// A service that is already running is not checked again, so a registry outage does not affect it.
	running = w.Change(running.ID, func(s *swarm.ServiceSpec) { s.Mode.Replicated.Replicas = new(uint64(3)) })
	w.Change(running.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
	if len(f.Asked) > 0 {
		t.Errorf("scaling and restarting asked for %v", f.Asked)
	}
	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web", controltest.Image("acme/web:v1")), "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "policy signed refuses image acme/web:v1 (--signed-by): the image cannot be checked: registry away")

	f.Away = nil
	_, err = serviceapi.Create(t.Context(), w.Control, controltest.Spec("web", controltest.Image("acme/web:v1")), "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "the image has no signature; sign it")

	first, second := controltest.DigestFor("acme/web:v1"), controltest.DigestFor("acme/web:v22")
	f.Signed[first], f.Signed[second] = true, true
	web := w.Create(controltest.Spec("web", controltest.Image("acme/web:v1")))
	if got := web.Spec.TaskTemplate.ContainerSpec.Image; got != "acme/web:v1@"+first {
		t.Errorf("nodes may pull something else than what was checked: %s", got)
	}
	web = w.Change(web.ID, controltest.Image("acme/web:v22"))

	// The result of an image check is cached. It also applies to other services, and while the registry is
	// unavailable.
	f.Away, f.Asked = errors.New("registry away"), nil
	if err := serviceapi.Update(t.Context(), w.Control, web.ID, serviceapi.UpdateRequest{Version: web.Version, Rollback: true}); err != nil {
		t.Error(err)
	}
	w.Create(controltest.Spec("other", controltest.Image("acme/web:v22@"+second)))
	w.Change(web.ID, controltest.Image("acme/web:v1")) // Redeploy the image without its digest.
	if len(f.Asked) > 0 {
		t.Errorf("known images were asked for: %v", f.Asked)
	}
	if got := w.Service(web.ID).Spec.TaskTemplate.ContainerSpec.Image; got != "acme/web:v1@"+first {
		t.Errorf("the digest is lost: %s", got)
	}
}

func TestPoliciesThatWarn(t *testing.T) {
	w, f := controltest.NewPolicyWorld(t)
	f.Found = []api.Finding{{ID: "CVE-1", Severity: api.SeverityCritical}}
	w.Policy("scan", api.PolicySpec{Mode: api.PolicyWarn, MaxSeverity: api.SeverityHigh, Scanner: "https://scanner.example"})
	w.Policy("limits", api.PolicySpec{Mode: api.PolicyWarn, Require: []api.Requirement{{Expr: "spec.TaskTemplate.Resources.Limits != nil", Message: "set a memory limit"}}})
	s := w.Create(controltest.Spec("web", controltest.Image("acme/web:v1")))
	warnings := strings.Join(serviceapi.Warnings(t.Context(), w.Control, s.ID), "\n")
	for _, want := range []string{"policy scan would refuse image acme/web:v1 (--max-severity): CVE-1 is critical", "set a memory limit"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("%q is missing in %s", want, warnings)
		}
	}
	w.Change(s.ID, func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: 64 << 20}}
	})
	if got := serviceapi.Warnings(t.Context(), w.Control, s.ID); len(got) != 1 || !strings.Contains(got[0], "CVE-1") {
		t.Errorf("after the limit was set: %v", got)
	}
	if err := admission.RemovePolicy(t.Context(), w.Control, "scan"); err != nil {
		t.Fatal(err)
	}
	if got := serviceapi.Warnings(t.Context(), w.Control, s.ID); len(got) > 0 {
		t.Errorf("without the policy: %v", got)
	}
}

func TestScopesAndRegistries(t *testing.T) {
	w, f := controltest.NewPolicyWorld(t)
	shop := func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.StackLabel: "shop"} }
	w.Create(controltest.Spec("shop_old", controltest.Image("ghcr.example/x:1"), shop))
	w.Policy("ours", api.PolicySpec{Registries: []string{"ghcr.io/acme/*"}, Stacks: []string{"shop"}})
	w.Policy("signed", api.PolicySpec{Signers: api.Signers{Keys: []string{f.Public(t)}}, Images: []string{"ghcr.io"}})
	elsewhere := w.Create(controltest.Spec("elsewhere", controltest.Image("nginx:1")))
	moved := specs.Copy(elsewhere.Spec)
	shop(&moved)
	err := serviceapi.Update(t.Context(), w.Control, elsewhere.ID, serviceapi.UpdateRequest{Version: elsewhere.Version, Spec: moved})
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "policy ours refuses")
	_, err = serviceapi.Create(t.Context(), w.Control, controltest.Spec("shop_web", controltest.Image("nginx:1"), shop), "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "policy ours refuses image nginx:1 (--registry): only images from ghcr.io/acme/* may run here")
	if len(f.Asked) > 0 {
		t.Errorf("a registry was asked about images that nothing depends on: %v", f.Asked)
	}
	_, err = serviceapi.Create(t.Context(), w.Control, controltest.Spec("shop_web", controltest.Image("ghcr.io/acme/web:1"), shop), "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "policy signed refuses")

	previews, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{Spec: controltest.Spec("shop_web", controltest.Image("nginx:1"), shop)}})
	if err != nil || !strings.Contains(previews[0].Refused, "policy ours refuses") {
		t.Errorf("the preview says %+v, %v", previews, err)
	}
	problems, err := admission.TestPolicies(t.Context(), w.Control, "")
	if err != nil || len(problems) != 1 || problems[0].Service != "shop_old" || problems[0].Policy != "ours" || !problems[0].Refused {
		t.Errorf("the test says %+v, %v", problems, err)
	}
}

func TestReports(t *testing.T) {
	w, _ := controltest.NewPolicyWorld(t)
	w.Policy("scan", api.PolicySpec{MaxSeverity: api.SeverityHigh, Ignore: []string{"CVE-9"}})
	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web", controltest.Image("acme/web:v1")), "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "shoal policy report")
	send := func(report string) {
		t.Helper()
		digest, err := admission.AddReport(t.Context(), w.Control, "acme/web:v1", "", []byte(report))
		if err != nil || digest != controltest.DigestFor("acme/web:v1") {
			t.Fatalf("got digest %s, %v", digest, err)
		}
	}
	send(`{"findings":[{"id":"CVE-1","severity":"critical"}]}`)
	_, err = serviceapi.Create(t.Context(), w.Control, controltest.Spec("web", controltest.Image("acme/web:v1")), "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "CVE-1 is critical")
	send(`{"findings":[{"id":"CVE-9","severity":"critical"}]}`)
	w.Create(controltest.Spec("web", controltest.Image("acme/web:v1")))
	_, err = admission.AddReport(t.Context(), w.Control, "acme/web:v1", "", []byte(`{}`))
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "unknown report")
}

func TestUnusedVerdicts(t *testing.T) {
	w, _ := controltest.NewPolicyWorld(t)
	used, unused := controltest.DigestFor("a"), controltest.DigestFor("ab")
	w.Create(controltest.Spec("web", controltest.Image("a@"+used)))
	w.Put(&api.Verdict{Meta: api.Meta{ID: "1"}, Digest: used}, &api.Verdict{Meta: api.Meta{ID: "2"}, Digest: unused})
	for age, want := range map[time.Duration][]string{time.Hour: nil, admission.VerdictAge + time.Hour: {unused}} {
		old, wait := admission.UnusedVerdicts(w.View(), time.Now().Add(age))
		var got []string
		for _, v := range old {
			got = append(got, v.Digest)
		}
		if !slices.Equal(got, want) || wait <= 0 {
			t.Errorf("after %s: %v, again in %s", age, got, wait)
		}
	}
}

func TestPoliciesChangeMeanwhile(t *testing.T) {
	w, _ := controltest.NewPolicyWorld(t)
	s := controltest.Spec("web", controltest.Image("nginx"))
	a, err := admission.Admit(t.Context(), w.Control, w.View(), nil, &s, s.TaskTemplate.ContainerSpec, "")
	if err != nil {
		t.Fatal(err)
	}
	w.Policy("ours", api.PolicySpec{Registries: []string{"ghcr.io"}})
	err = w.Store.Update(t.Context(), func(tx *store.Tx) error { return a.Record(tx, &api.Service{}) })
	controltest.WantError(t, err, errdefs.IsConflict, "try again")
}

// TestRollbackIntoAnotherStack checks that a rollback applies the current stack's policies to a revision that
// ran in another stack, where different policies applied.
func TestRollbackIntoAnotherStack(t *testing.T) {
	w, _ := controltest.NewPolicyWorld(t)
	w.Policy("ours", api.PolicySpec{Registries: []string{"ghcr.io"}, Stacks: []string{"prod"}})
	web := w.Create(controltest.Spec("web", controltest.InStack("dev"), controltest.Image("example.com/web")))
	w.Change(web.ID, func(s *swarm.ServiceSpec) {
		s.Labels[api.StackLabel], s.TaskTemplate.ContainerSpec.Image = "prod", "ghcr.io/acme/web:1"
	})
	controltest.WantError(t, w.RollBackTo(web.ID, "1"), errdefs.IsPermissionDenied, "policy ours refuses image example.com/web")
	w.Change(web.ID, controltest.Image("ghcr.io/acme/web:2"))
	if err := w.RollBackTo(web.ID, "2"); err != nil {
		t.Error(err)
	}
}
