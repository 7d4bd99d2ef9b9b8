package serviceapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func behindVPN(labels ...string) func(*swarm.ServiceSpec) {
	return controltest.InStack("shop", append([]string{api.SidecarOfLabel, "shop_vpn", api.SidecarSharesLabel, "network"}, labels...)...)
}

func groupReplicas(n uint64) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		s.Mode = swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &n}}
	}
}

func TestSidecarSettings(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	vpn := w.Create(controltest.Spec("shop_vpn", controltest.InStack("shop"), groupReplicas(2)))
	app := w.Create(controltest.Spec("shop_app", behindVPN(api.SidecarAfterLabel, "shop_new")))
	w.Create(controltest.Spec("blog_vpn", controltest.InStack("blog")))
	create := func(change func(*swarm.ServiceSpec)) error {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("shop_new", behindVPN(), change), "")
		return err
	}
	for want, change := range map[string]func(*swarm.ServiceSpec){
		"no such service in the stack": behindVPN(api.SidecarOfLabel, "blog_vpn"),
		"its own sidecar":              behindVPN(api.SidecarOfLabel, "shop_new"),
		"wait for each other":          behindVPN(api.SidecarAfterLabel, "shop_app:healthy"),
		"shoal.ipc=shareable":          behindVPN(api.SidecarSharesLabel, "ipc"),
		"shares=uts":                   behindVPN(api.SidecarSharesLabel, "uts"),
		"shoal.allow-from=none":        behindVPN(api.AllowFromLabel, "none"),
		"published port 80":            controltest.Publish(controltest.Ingress(80, 8080)),
		"scale shop_vpn instead":       groupReplicas(3),
		"the same mode":                func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} },
		"is a job":                     func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}} },
		"without a canary":             func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.CanaryOfLabel: "shop_vpn"} },
	} {
		controltest.WantError(t, create(change), errdefs.IsInvalidArgument, want)
	}
	cycle := w.ChangeAs(w.Control, vpn.ID, behindVPN(api.SidecarOfLabel, "shop_app"))
	controltest.WantError(t, cycle, errdefs.IsInvalidArgument, "wait for each other")
	controltest.WantError(t, w.ChangeAs(w.Control, app.ID, groupReplicas(1)), errdefs.IsInvalidArgument, "scale shop_vpn instead")
	w.Change(vpn.ID, groupReplicas(5))
	if got := api.Replicas(w.Service(app.ID).Spec.Mode); got != 5 {
		t.Errorf("the sidecar has %d replicas", got)
	}
}

func TestSidecarNeedsPrivilegesOfOwner(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	capabilities := func(names ...string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.CapabilityAdd = names }
	}
	vpn := w.Create(controltest.Spec("shop_vpn", controltest.InStack("shop"), capabilities("NET_ADMIN")))
	limited, app := w.LimitedTo("shop"), controltest.Spec("shop_app", behindVPN())
	_, err := serviceapi.Create(t.Context(), limited, app, "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "NET_ADMIN")

	// The privilege counts for as long as a task has it.
	w.Put(&api.Task{Meta: api.Meta{ID: "old"}, ServiceID: vpn.ID, Revision: vpn.Revision, DesiredState: swarm.TaskStateRunning})
	w.Change(vpn.ID, capabilities())
	_, err = serviceapi.Create(t.Context(), limited, app, "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "NET_ADMIN")

	controltest.MustCreate(t, w.LimitedTo("shop", "capability:NET_ADMIN"), app)
	controltest.WantError(t, w.ChangeAs(w.Control, vpn.ID, capabilities("SYS_ADMIN")), errdefs.IsPermissionDenied, "sidecar shop_app")
}
