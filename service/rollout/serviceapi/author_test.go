package serviceapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func TestUndoingScalingAddsNoLimits(t *testing.T) {
	w := controltest.New(t)
	admin, shop := w.WithToken(api.TokenRequest{Role: access.Admin}), w.LimitedTo("shop")
	options := &mount.VolumeOptions{Labels: map[string]string{"shoal.home": "false"}}
	shared := mount.Mount{Type: mount.TypeVolume, Source: "uploads", Target: "/d", VolumeOptions: options}
	id := controltest.MustCreate(t, admin, controltest.Spec("shop_web", controltest.InStack("shop"), mounting(shared)))
	scale := func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(3))} }
	if err := w.ChangeAs(shop, id, scale); err != nil {
		t.Fatal(err)
	}
	if err := serviceapi.Update(t.Context(), shop, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Rollback: true}); err != nil {
		t.Fatal(err)
	}
	if scope := w.Service(id).Scope(); !scope.Allows(api.UseVolume, "uploads") {
		t.Errorf("nodes would refuse the volume that the administrator has mounted: scope %+v", scope)
	}
}

func TestRollbackGivesRevisionNoLaterPrivileges(t *testing.T) {
	w := controltest.New(t)
	cl := api.Clone(w.View().Cluster())
	cl.Spec.Labels = map[string]string{"shoal.allow-privileged": "true"}
	w.Put(cl)
	id := controltest.MustCreate(t, w.LimitedTo("shop"), controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image("other/image")))
	w.Change(id, func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Image = "acme/agent"
		s.Labels[api.PrivilegedLabel], s.Labels[api.DevicesLabel], s.Labels["team"] = "true", "/dev/sda", "ops"
	})
	if err := w.RollBackTo(id, "1"); err != nil {
		t.Fatal(err)
	}
	s := w.Service(id)
	if got := api.PrivilegesOf(&s.Spec); len(got) > 0 {
		t.Errorf("image %s runs with %v", s.Spec.TaskTemplate.ContainerSpec.Image, got)
	}
	if s.Spec.Labels["team"] != "ops" {
		t.Errorf("another label was lost: %v", s.Spec.Labels)
	}
}

// A token may set the swarm-cronjob capabilities label while swarm-cronjob is not enabled for the service,
// because the label then has no effect. A rollback must not make that label take effect.
func TestRollbackEnablesNoCronjobCapabilities(t *testing.T) {
	const label = specs.CronjobCapabilitiesLabel
	for name, written := range map[string][]string{"without the label": nil, "with a label that had no effect": {label, "ALL"}} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			theirs := controltest.Spec("shop_job", controltest.InStack("shop", written...), controltest.Image("other/image"))
			id := controltest.MustCreate(t, w.LimitedTo("shop"), theirs)
			w.Change(id, func(s *swarm.ServiceSpec) {
				s.TaskTemplate.ContainerSpec.Image = "acme/agent"
				s.Labels["swarm.cronjob.enable"] = "true"
				s.Labels["swarm.cronjob.schedule"] = "@daily"
				s.Labels[label] = "NET_ADMIN"
			})
			if err := w.RollBackTo(id, "1"); err != nil {
				t.Fatal(err)
			}
			r, _ := w.View().Revisions.Get(w.Service(id).Revision)
			if c := r.Spec.TaskTemplate.ContainerSpec; len(c.CapabilityAdd) > 0 {
				t.Errorf("image %s runs with %v", c.Image, c.CapabilityAdd)
			}
		})
	}
}

// A stack deployment keeps a service's current image if the service's image label matches the image in the
// stack file. A token can write that label, so the kept image must not gain privileges from the deployment.
func TestDeploymentGivesKeptImageNoPrivileges(t *testing.T) {
	const digest = "@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	bind := mounting(mount.Mount{Type: mount.TypeBind, Source: "/", Target: "/host"})
	unchanged := func(*swarm.ServiceSpec) {}
	limited, everywhere := api.TokenRequest{Role: access.Deploy, Stacks: []string{"shop"}}, api.TokenRequest{Role: access.Deploy}
	for name, tt := range map[string]struct {
		author  api.TokenRequest
		image   string
		change  func(*swarm.ServiceSpec)
		refused bool
	}{
		"another image":                    {limited, "other/image:1", bind, true},
		"another tag":                      {limited, "acme/web:debug", bind, true},
		"token for all stacks":             {everywhere, "other/image:1", bind, true},
		"the file's image, with a digest":  {limited, "acme/web:1" + digest, bind, false},
		"no new privileges":                {limited, "other/image:1", unchanged, false},
		"token with the privilege":         {api.TokenRequest{Role: access.Deploy, Stacks: []string{"shop"}, Allow: []string{"bind"}}, "other/image:1", bind, false},
		"an administrator chose the image": {api.TokenRequest{Role: access.Admin}, "other/image:1", bind, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			fromFile := func(change func(*swarm.ServiceSpec)) swarm.ServiceSpec {
				return controltest.Spec("shop_web", controltest.InStack("shop", api.StackImageLabel, "acme/web:1"), controltest.Image(tt.image), change)
			}
			id := controltest.MustCreate(t, w.WithToken(tt.author), fromFile(unchanged))
			admin := w.WithToken(api.TokenRequest{Role: access.Admin})
			// An unrelated change by an administrator in between does not approve the image.
			if tt.refused && len(tt.author.Stacks) > 0 {
				if err := w.ChangeAs(admin, id, func(s *swarm.ServiceSpec) { s.Labels["team"] = "ops" }); err != nil {
					t.Fatal(err)
				}
			}
			err := serviceapi.Update(t.Context(), admin, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Spec: fromFile(tt.change)})
			if !tt.refused {
				if err != nil {
					t.Fatal(err)
				}
				return
			}
			controltest.WantError(t, err, errdefs.IsFailedPrecondition, "shoal service update --image acme/web:1 shop_web")
			if err := w.ChangeAs(w.Control, id, tt.change); err != nil {
				t.Errorf("an update by hand: %v", err)
			}
		})
	}
}

func TestDeploymentGivesAnotherDigestNoPrivileges(t *testing.T) {
	named := "acme/web:1@" + controltest.DigestFor("a")
	for image, refused := range map[string]bool{named: false, "acme/web:1@" + controltest.DigestFor("b"): true, "acme/web:1": true} {
		w := controltest.New(t)
		spec := controltest.Spec("shop_web", controltest.InStack("shop", api.StackImageLabel, named), controltest.Image(image))
		id := controltest.MustCreate(t, w.LimitedTo("shop"), spec)
		mounting(mount.Mount{Type: mount.TypeBind, Source: "/", Target: "/host"})(&spec)
		err := serviceapi.Update(t.Context(), w.Control, id, serviceapi.UpdateRequest{Version: w.Service(id).Version, Spec: spec})
		if refused {
			controltest.WantError(t, err, errdefs.IsFailedPrecondition, "shoal service update --image "+named)
		} else if err != nil {
			t.Errorf("%s: %v", image, err)
		}
	}
}
