package serviceapi_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// The expectations below do not use api.PartOf. They require that a new label is copied, unless it is listed here.

func isUnder(label string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return label == api.SettingPrefix+name || strings.HasPrefix(label, api.SettingPrefix+name+".")
	})
}

// staysWithService reports whether a label says how a service is operated.
func staysWithService(label string) bool {
	return isUnder(label, "stopped", "start-timeout", "follow", "autoscale", "idle", "wake", "canary", "allow-from", "prefer",
		"sidecars", "stay", "schedule", "restore-points", "apart", "near", "dropped-mounts")
}

// staysAtPromotion reports whether a promotion leaves a label of the service as it is.
func staysAtPromotion(label string) bool {
	return staysWithService(label) || label == api.CanaryCopyLabel || isUnder(label, "http", "host-ip", "proxy-protocol")
}

// withLabelsOf returns a copy of a spec that has the selected labels from another spec.
func withLabelsOf(spec, from swarm.ServiceSpec, selected func(label string) bool) swarm.ServiceSpec {
	spec = specs.Copy(spec)
	maps.DeleteFunc(spec.Labels, func(label, _ string) bool { return selected(label) })
	for label, value := range from.Labels {
		if selected(label) {
			spec.Labels[label] = value
		}
	}
	return spec
}

// workloadTrial runs one rollback or promotion in a cluster of its own.
type workloadTrial struct {
	*controltest.World
	t    *testing.T
	fail func(format string, args ...any)
}

// deploy creates or updates a service, as if its command before the update had succeeded.
func (w workloadTrial) deploy(spec swarm.ServiceSpec) (*api.Service, error) {
	old, exists := w.View().Services.One(store.ByName, spec.Name)
	if exists {
		update := serviceapi.UpdateRequest{Version: old.Version, Spec: spec, SkipBefore: true}
		err := serviceapi.Update(w.t.Context(), w.Control, old.ID, update)
		return w.Service(old.ID), err
	}
	id, err := serviceapi.Create(w.t.Context(), w.Control, spec, "")
	if err != nil {
		return nil, err
	}
	if w.Service(id).Hold != nil {
		succeed(w.World, id)
	}
	return w.Service(id), nil
}

func (w workloadTrial) mustDeploy(spec swarm.ServiceSpec) *api.Service {
	s, err := w.deploy(spec)
	if err != nil {
		w.fail("deploy %v: %v", spec.Labels, err)
	}
	return s
}

// expect requires that an operation has given a service the wanted spec, or was refused because that spec is invalid.
func (w workloadTrial) expect(err error, id string, want swarm.ServiceSpec) (isDone bool) {
	got := w.Service(id).Spec
	if err != nil {
		if !errdefs.IsInvalidArgument(err) || isValidSpec(w.t, w.withNetworkNames(want)) {
			w.fail("refused: %v", err)
		}
		return false
	}
	if !specs.Same(got, want) {
		w.fail("the spec differs (-want +got):\n%s", cmp.Diff(want, got))
	}
	if !isValidSpec(w.t, w.withNetworkNames(got)) {
		w.fail("the result is invalid: %v", got.Labels)
	}
	return true
}

// withNetworkNames returns a spec that is valid in another cluster, too.
func (w workloadTrial) withNetworkNames(spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec = specs.Copy(spec)
	for i, a := range spec.TaskTemplate.Networks {
		if n, ok := w.View().Networks.Get(a.Target); ok {
			spec.TaskTemplate.Networks[i].Target = n.Spec.Name
		}
	}
	return spec
}

// rollBack deploys the specs in order, and returns to the revision of the second one.
func (w workloadTrial) rollBack(first, second, last swarm.ServiceSpec) (isDone bool) {
	before := w.mustDeploy(first)
	ran := w.mustDeploy(second)
	isPlanned := slices.ContainsFunc(compose.Differences(before.Spec, ran.Spec), func(d compose.Difference) bool {
		return d.Replaces() || d.Moves()
	})
	if isNew := before.Revision != ran.Revision; isPlanned != isNew {
		w.fail("the plan replaces tasks: %v, but there is a new revision: %v", isPlanned, isNew)
	}
	controltest.Image("app:1.4.1")(&last)
	present := w.mustDeploy(last)

	want := withLabelsOf(present.Spec, ran.Spec, func(label string) bool { return !staysWithService(label) })
	want.TaskTemplate, want.EndpointSpec = ran.Spec.TaskTemplate, ran.Spec.EndpointSpec
	r, _ := w.View().Revisions.Get(ran.Revision)
	err := w.RollBackTo(ran.ID, strconv.FormatUint(r.Number, 10))
	got := w.Service(ran.ID)
	// TestRollbackKeepsRestrictions checks when a restriction stays.
	for label, value := range got.Spec.Labels {
		isRestriction := isUnder(label, "host-ip", "http.auth", "http.strip-auth", "http.forward-auth", "http.allow")
		if err == nil && isRestriction && want.Labels[label] == "" && present.Spec.Labels[label] == value {
			want.Labels[label] = value
		}
	}
	// If what ran is invalid now, the service may keep the present labels that resolve the conflict.
	if err == nil && !specs.Same(got.Spec, want) && !isValidSpec(w.t, w.withNetworkNames(want)) {
		return w.expect(err, ran.ID, withLabelsOf(want, present.Spec, func(label string) bool {
			return isUnder(label, "http", "before", "sidecar-of", "sidecar") && got.Spec.Labels[label] == present.Spec.Labels[label]
		}))
	}
	if !w.expect(err, ran.ID, want) {
		return false
	}
	// A canary is attached to the ingress network, so its tasks differ from those of another service.
	if got.Revision != ran.Revision && want.Labels[api.CanaryOfLabel] == ran.Spec.Labels[api.CanaryOfLabel] {
		w.fail("the service has a new revision instead of revision %d", r.Number)
	}
	return true
}

// promote gives a service a canary with the workload of another spec, and promotes the canary.
func (w workloadTrial) promote(first, second swarm.ServiceSpec) (isDone bool) {
	stable := w.mustDeploy(first)
	spec := withLabelsOf(second, swarm.ServiceSpec{}, staysAtPromotion)
	spec.Name, spec.EndpointSpec = "web-canary", nil
	spec.Labels[api.CanaryOfLabel], spec.Labels[api.CanaryLabel] = "web", "10%"
	spec.Labels[api.CanaryCopyLabel] = "true"
	canary, err := w.deploy(spec)
	if errdefs.IsInvalidArgument(err) {
		return false
	}
	if err != nil {
		w.fail("create the canary: %v", err)
	}
	want := withLabelsOf(stable.Spec, canary.Spec, func(label string) bool { return !staysAtPromotion(label) })
	want.TaskTemplate = canary.Spec.TaskTemplate
	want.TaskTemplate.ForceUpdate = stable.Spec.TaskTemplate.ForceUpdate
	if !w.expect(serviceapi.Promote(w.t.Context(), w.Control, stable.ID, canary.ID), stable.ID, want) {
		return false
	}
	// The leader repeats a promotion to find out whether it has been done.
	return w.expect(serviceapi.Promote(w.t.Context(), w.Control, stable.ID, canary.ID), stable.ID, want)
}

// TestWorkloadIsCopiedWhole checks that a rollback to a revision and a promotion give a service exactly what ran: for each
// declared setting alone, and for random combinations of settings.
func TestWorkloadIsCopiedWhole(t *testing.T) {
	edits := labelEdits(t)
	for _, e := range fieldEdits(api.ServiceFields["TaskTemplate"].Fields, "TaskTemplate") {
		if isValidSpec(t, editedSpec(false, e)) {
			edits = append(edits, e)
		}
	}
	for _, e := range edits {
		t.Run(e.name, func(t *testing.T) {
			trial := func() workloadTrial { return workloadTrial{newWorkloadWorld(t), t, t.Fatalf} }
			plain := func() swarm.ServiceSpec { return editedSpec(e.isOfJob) }
			edited := func() swarm.ServiceSpec { return editedSpec(e.isOfJob, e) }
			if !trial().rollBack(plain(), edited(), plain()) {
				t.Error("the rollback was refused")
			}
			trial().rollBack(edited(), plain(), edited())
			label, _, _ := strings.Cut(e.name, "=")
			hasNoCanary := isUnder(label, "exclusive", "sidecar-of", "sidecar", "network-mode")
			if isDone := trial().promote(plain(), edited()); isDone == hasNoCanary {
				t.Errorf("the setting was promoted: %v", isDone)
			}
			trial().promote(edited(), plain())
		})
	}
	t.Run("combinations", func(t *testing.T) {
		rapid.Check(t, func(rt *rapid.T) {
			isJob := rapid.IntRange(0, 4).Draw(rt, "mode") == 4
			draw := func(name string) swarm.ServiceSpec {
				var valid []edit
				for _, e := range rapid.SliceOfN(rapid.SampledFrom(edits), 0, 12).Draw(rt, name) {
					if isValidSpec(t, editedSpec(isJob, append(slices.Clip(valid), e)...)) {
						valid = append(valid, e)
					}
				}
				return editedSpec(isJob, valid...)
			}
			trial := workloadTrial{newWorkloadWorld(t), t, rt.Fatalf}
			if rapid.Bool().Draw(rt, "promotes") {
				trial.promote(draw("stable"), draw("canary"))
			} else {
				trial.rollBack(draw("first"), draw("second"), draw("last"))
			}
		})
	})
}

// TestEveryFieldIsCopied also covers the fields for which TestWorkloadIsCopiedWhole has no valid value.
func TestEveryFieldIsCopied(t *testing.T) {
	for _, e := range fieldEdits(api.ServiceFields) {
		if e.name == "TaskTemplate.PluginSpec" { // No service can have this field.
			continue
		}
		plain, edited := editedSpec(false), editedSpec(false, e)
		isOfTasks := strings.HasPrefix(e.name, "TaskTemplate.")
		want := plain
		if isOfTasks || strings.HasPrefix(e.name, "EndpointSpec.") {
			want = edited
		}
		if got := specs.WorkloadOf(&edited).ApplyTo(plain); !specs.Same(got, want) {
			t.Errorf("%s, after a rollback: %s", e.name, cmp.Diff(want, got))
		}
		if !isOfTasks || e.name == "TaskTemplate.ForceUpdate" {
			want = plain
		}
		got, conflicts, err := specs.Promote(specs.WorkloadOf(&plain).Tasks, &plain, &edited)
		if err != nil || len(conflicts) > 0 || !specs.Same(got, want) {
			t.Errorf("%s, after a promotion: %v, %v, %s", e.name, err, conflicts, cmp.Diff(want, got))
		}
	}
}

func labelMap(pairs string) map[string]string {
	labels := map[string]string{}
	for pair := range strings.FieldsSeq(pairs) {
		label, value, _ := strings.Cut(pair, "=")
		labels[label] = value
	}
	return labels
}

func TestRollbackKeepsRestrictions(t *testing.T) {
	const (
		allow  = " shoal.http.allow=10.0.0.0/8"
		router = "shoal.http=traefik traefik.http.routers.web.rule=Host(`a.test`) traefik.http.services.web.loadbalancer.server.port="
		uses   = " traefik.http.routers.web.middlewares=m"
		guard  = uses + " traefik.http.middlewares.m.ipallowlist.sourcerange=10.0.0.0/8"
		strip  = uses + " traefik.http.middlewares.m.stripprefix.prefixes=/api"
	)
	for name, test := range map[string]struct{ earlier, present, want string }{
		"added since":                  {"shoal.http=a.test", "shoal.http=b.test" + allow, "shoal.http=a.test" + allow},
		"removed since":                {"shoal.http=a.test" + allow, "shoal.http=b.test", "shoal.http=a.test" + allow},
		"no routes before":             {"", "shoal.http=b.test" + allow, ""},
		"a middleware that restricts":  {router + "80", router + "90" + guard, router + "90" + guard},
		"one of another service":       {router + "80", router + "90" + uses, router + "90" + uses},
		"one that both versions have":  {router + "80" + guard, router + "90" + guard, router + "80" + guard},
		"one that restricts nothing":   {router + "80", router + "90" + strip, router + "80"},
		"from Traefik to shoal labels": {router + "80", "shoal.http=a.test" + allow, "shoal.http=a.test" + allow},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			s := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) { s.Labels = labelMap(test.earlier) }))
			w.Change(s.ID, func(s *swarm.ServiceSpec) {
				controltest.Image("app:2")(s)
				s.Labels = labelMap(test.present)
			})
			if err := w.RollBackTo(s.ID, "1"); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(labelMap(test.want), w.Service(s.ID).Spec.Labels); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestRollbackWarnsOfLostDomain(t *testing.T) {
	for domain, want := range map[string]bool{"a.test": false, "b.test": true} {
		w := controltest.New(t)
		s := w.Create(controltest.Spec("web", withLabels(api.HTTPLabel, "a.test")))
		w.Change(s.ID, controltest.Image("app:2"))
		w.Change(s.ID, withLabels(api.HTTPLabel, domain))
		if err := w.RollBackTo(s.ID, "1"); err != nil {
			t.Fatal(err)
		}
		got := strings.Join(serviceapi.DomainWarnings(w.Control, s.ID), "\n")
		if strings.Contains(got, "shoal.http="+domain) != want {
			t.Errorf("from %s: the warnings are %q", domain, got)
		}
	}
}

func TestRollbackResolvesConflicts(t *testing.T) {
	w := newWorkloadWorld(t)
	web := w.Create(controltest.Spec("web"))
	w.Change(web.ID, withLabels(api.HTTPLabel, "a.test", api.AutoscaleLabel, "0-3"))
	if err := w.RollBackTo(web.ID, "1"); err != nil || w.Service(web.ID).Spec.Labels[api.HTTPLabel] != "a.test" {
		t.Errorf("a service that scales to zero has the labels %v: %v", w.Service(web.ID).Spec.Labels, err)
	}

	db := w.Create(controltest.Spec("db", withLabels(api.ExclusiveLabel, "true")))
	w.Change(db.ID, func(s *swarm.ServiceSpec) {
		s.Labels = nil
		s.Mode.Replicated.Replicas = new(uint64(3))
	})
	controltest.WantError(t, w.RollBackTo(db.ID, "1"), errdefs.IsInvalidArgument, "it asks for 3 replicas")
}

// TestRollbackToRevisionOfEarlierRelease covers a stored revision without a record.
func TestRollbackToRevisionOfEarlierRelease(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web", withLabels(api.HTTPLabel, "first.test")))
	w.Change(s.ID, withLabels(api.HTTPLabel, "second.test"))
	w.Change(s.ID, controltest.Image("app:2"))
	r, _ := w.View().Revisions.Get(s.Revision)
	r = api.Clone(r)
	r.Adopted = nil
	w.Put(r)
	if err := w.RollBackTo(s.ID, "1"); err != nil {
		t.Fatal(err)
	}
	if got := w.Service(s.ID); got.Revision != s.Revision || got.Spec.Labels[api.HTTPLabel] != "second.test" {
		t.Errorf("revision %s with the labels %v, want revision %s with the present domain", got.Revision, got.Spec.Labels, s.Revision)
	}
}

// TestCopiedWorkloadNeedsItsPrivileges checks every setting that needs a privilege with a token that does not have it.
func TestCopiedWorkloadNeedsItsPrivileges(t *testing.T) {
	tried := 0
	for _, e := range labelEdits(t) {
		privileged, plain := editedSpec(e.isOfJob, e), editedSpec(e.isOfJob)
		if len(api.PrivilegesOf(&privileged)) == 0 {
			continue
		}
		tried++
		w := newWorkloadWorld(t)
		token := w.WithToken(api.TokenRequest{Role: access.Deploy})
		id := w.Create(privileged).ID
		s := w.Change(id, func(s *swarm.ServiceSpec) { s.Labels = plain.Labels })
		err := serviceapi.Update(t.Context(), token, id, serviceapi.UpdateRequest{Version: s.Version, Rollback: true, To: "1"})
		if !errdefs.IsPermissionDenied(err) {
			t.Errorf("%s: a rollback: %v", e.name, err)
		}
		canary := newVersion(w, s, e.apply)
		if err := serviceapi.Promote(t.Context(), token, id, canary.ID); !errdefs.IsPermissionDenied(err) {
			t.Errorf("%s: a promotion: %v", e.name, err)
		}
	}
	if tried < 5 {
		t.Errorf("only %d settings were tried", tried)
	}
}

func TestRollbackKeepsLimitsOfAdoptedSettings(t *testing.T) {
	w := controltest.New(t)
	id := w.Create(controltest.Spec("shop_web", controltest.InStack("shop", api.HTTPLabel, "a.test"))).ID
	if err := w.ChangeAs(w.LimitedTo("shop"), id, func(s *swarm.ServiceSpec) { s.Labels[api.HTTPLabel] = "b.test" }); err != nil {
		t.Fatal(err)
	}
	admin := w.WithToken(api.TokenRequest{Role: access.Admin})
	replace := func(s *swarm.ServiceSpec) {
		controltest.Image("app:2")(s)
		s.Labels[api.HTTPLabel] = "c.test"
	}
	if err := w.ChangeAs(admin, id, replace); err != nil || w.Service(id).Scope() != nil {
		t.Fatalf("the administrator's update: %v, scope %+v", err, w.Service(id).Scope())
	}
	back := serviceapi.UpdateRequest{Version: w.Service(id).Version, Rollback: true, To: "1"}
	if err := serviceapi.Update(t.Context(), admin, id, back); err != nil {
		t.Fatal(err)
	}
	if s := w.Service(id); s.Spec.Labels[api.HTTPLabel] != "b.test" || s.Scope() == nil {
		t.Errorf("the service has the route %s and the scope %+v", s.Spec.Labels[api.HTTPLabel], s.Scope())
	}
}

func TestPromotionMergesSettingsAndNetworks(t *testing.T) {
	w := newWorkloadWorld(t)
	web := w.Create(controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Joining("front", "web", "www")))
	canary := w.Create(controltest.Spec("shop_next",
		controltest.InStack("shop", api.CanaryOfLabel, "shop_web", api.CanaryLabel, "10%", api.SwappinessLabel, "7"),
		func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{
				{Target: "front", Aliases: []string{"next"}},
				{Target: "back", Aliases: []string{"next", "app"}},
			}
		}))
	w.Change(web.ID, func(s *swarm.ServiceSpec) { s.Labels[api.ReadyLabel] = "start" })

	if err := serviceapi.Promote(t.Context(), w.Control, web.ID, canary.ID); err != nil {
		t.Fatal(err)
	}
	got := w.Service(web.ID).Spec
	var aliases [][]string
	for _, n := range got.TaskTemplate.Networks {
		aliases = append(aliases, n.Aliases)
	}
	if fmt.Sprint(aliases) != "[[web www] [web app]]" || got.Labels[api.ReadyLabel] != "start" || got.Labels[api.SwappinessLabel] != "7" {
		t.Errorf("aliases %v, labels %v", aliases, got.Labels)
	}
}

func TestPromotionKeepsWhatAFileOmits(t *testing.T) {
	w := newWorkloadWorld(t)
	web := w.Create(controltest.Spec("shop_web", controltest.OnNetworks("front", "back"),
		controltest.InStack("shop", api.SwappinessLabel, "7", api.PreStopLabel, "drain")))
	canary := w.Create(controltest.Spec("shop_web-canary", controltest.OnNetworks("front"), controltest.Image("app:2"),
		controltest.InStack("shop", api.CanaryOfLabel, "shop_web", api.CanaryLabel, "10%")))
	if err := serviceapi.Promote(t.Context(), w.Control, web.ID, canary.ID); err != nil {
		t.Fatal(err)
	}
	got := w.Service(web.ID).Spec
	if !specs.Same(got.TaskTemplate.Networks, web.Spec.TaskTemplate.Networks) || got.Labels[api.SwappinessLabel] != "7" {
		t.Errorf("the service has lost a setting: networks %v, labels %v", got.TaskTemplate.Networks, got.Labels)
	}
	if specs.ImageOf(&got) != specs.ImageOf(&canary.Spec) || got.Labels[api.PreStopLabel] != "" {
		t.Errorf("not the canary's image and hooks: image %s, labels %v", specs.ImageOf(&got), got.Labels)
	}
}

// TestPromotionWithoutBaseLabels covers a stored canary without base labels.
func TestPromotionWithoutBaseLabels(t *testing.T) {
	w := newWorkloadWorld(t)
	web := w.Create(controltest.Spec("web", withLabels(api.SwappinessLabel, "7")))
	canary := api.Clone(newVersion(w, web, func(s *swarm.ServiceSpec) {
		controltest.Image("app:2")(s)
		s.Labels[api.SwappinessLabel] = "7"
	}))
	canary.CanaryBaseLabels = nil
	w.Put(canary)
	w.Change(web.ID, func(s *swarm.ServiceSpec) { s.Labels[api.SwappinessLabel] = "9" })
	if err := serviceapi.Promote(t.Context(), w.Control, web.ID, canary.ID); err != nil {
		t.Fatal(err)
	}
	if got := w.Service(web.ID).Spec; specs.ImageOf(&got) != specs.ImageOf(&canary.Spec) || got.Labels[api.SwappinessLabel] != "9" {
		t.Errorf("image %s, labels %v", specs.ImageOf(&got), got.Labels)
	}
	w.Change(web.ID, func(s *swarm.ServiceSpec) { s.Labels[api.PreStopLabel] = "hotfix" })
	controltest.WantError(t, serviceapi.Promote(t.Context(), w.Control, web.ID, canary.ID), errdefs.IsFailedPrecondition, "cannot be merged")
}
