package serviceapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func runWithMount(kind mount.Type, source string) api.RunOptions {
	return api.RunOptions{Mounts: []mount.Mount{{Type: kind, Source: source, Target: "/out"}}}
}

func runWithPort(published uint32) api.RunOptions {
	return api.RunOptions{Ports: []swarm.PortConfig{{TargetPort: 80, PublishedPort: published}}}
}

func TestMountsOfACommandNeedRights(t *testing.T) {
	w := upgradedWorld(t)
	s := w.Create(controltest.Spec("shop_web", ofStack("shop")))
	shop := w.LimitedTo("shop", "bind:/srv/dumps")
	for _, o := range []api.RunOptions{runWithMount(mount.TypeBind, "/srv/other"), runWithMount(mount.TypeVolume, "blog_data")} {
		_, err := serviceapi.NewRun(t.Context(), shop, s.ID, o)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, o.Mounts[0].Source)
	}
	for _, o := range []api.RunOptions{runWithMount(mount.TypeBind, "/srv/dumps"), runWithMount(mount.TypeVolume, "shop_data")} {
		if _, err := serviceapi.NewRun(t.Context(), shop, s.ID, o); err != nil {
			t.Errorf("%s: %v", o.Mounts[0].Source, err)
		}
	}
	if spec := w.Service(s.ID).Spec; len(spec.TaskTemplate.ContainerSpec.Mounts) > 0 || spec.Labels[api.NoHomeLabel] != "" {
		t.Errorf("the service has changed: %+v", spec)
	}
}

func TestMountsAndPortsOfACommandFollowPoliciesAndQuotas(t *testing.T) {
	w, _ := controltest.NewPolicyWorld(t)
	w.Upgraded("node1", true)
	s := w.Create(controltest.Spec("shop_web", ofStack("shop")))
	w.Policy("ours", api.PolicySpec{Require: []api.Requirement{
		{Expr: `none(spec.TaskTemplate.ContainerSpec.Mounts, .Type == "bind")`},
		{Expr: `none(spec.EndpointSpec.Ports, .PublishedPort == 8001)`},
	}})
	limit(w, api.QuotaChange{Stack: "shop", Ports: []api.PortRange{{First: 8000, Last: 8099}}})
	for _, o := range []api.RunOptions{runWithMount(mount.TypeBind, "/srv"), runWithPort(8001)} {
		_, err := serviceapi.NewRun(t.Context(), w.Control, s.ID, o)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "ours")
	}
	_, err := serviceapi.NewRun(t.Context(), w.Control, s.ID, runWithPort(9000))
	refusedBy(t, err, "only the ports 8000-8099")
	if _, err := serviceapi.NewRun(t.Context(), w.Control, s.ID, runWithPort(8000)); err != nil {
		t.Error(err)
	}
}

func TestCommandTakesNothingFromOthers(t *testing.T) {
	w := upgradedWorld(t)
	s := w.Create(controltest.Spec("web", controltest.Publish(controltest.Ingress(80, 8080))))
	w.Create(controltest.Spec("site", controltest.Routed))
	w.Put(&api.Volume{Meta: api.Meta{ID: "v1"}, Name: "fenced", Home: "node1", Labels: map[string]string{api.HALabel: "true"}})
	w.Put(&api.Volume{Meta: api.Meta{ID: "v2"}, Name: "far", Home: "node2"})
	far := runWithMount(mount.TypeVolume, "far")
	far.NodeID = "node1"
	for want, o := range map[string]api.RunOptions{
		"already published":      runWithPort(8080),
		"reverse proxy":          runWithPort(443),
		"invalid published port": runWithPort(70000),
		"mount it with :ro":      runWithMount(mount.TypeVolume, "fenced"),
		"volume far is on node":  far,
	} {
		_, err := serviceapi.NewRun(t.Context(), w.Control, s.ID, o)
		controltest.WantError(t, err, errdefs.IsInvalidArgument, want)
	}
}

func TestContainerNames(t *testing.T) {
	w := upgradedWorld(t)
	for _, s := range [][3]string{{"my-shop", "web", "server"}, {"my-shop", "db", "db"}, {"blog", "db", "db"}, {"blog", "web", "blog"}} {
		w.Create(controltest.Spec(s[0]+"_"+s[1], controltest.InStack(s[0], api.ContainerNameLabel, s[2])))
	}
	for name, want := range map[string]string{"server": "my-shop_web", "my-shop-web-2": "my-shop_web.2", "blog": "blog_web", "web": "web"} {
		if got, err := serviceapi.ResolveContainerName(w.View(), name); got != want || err != nil {
			t.Errorf("%s means %q, want %q: %v", name, got, want, err)
		}
	}
	_, err := serviceapi.ResolveContainerName(w.View(), "db")
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "blog_db, my-shop_db")
}
