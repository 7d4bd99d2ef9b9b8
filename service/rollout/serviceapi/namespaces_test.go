package serviceapi_test

import (
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestNamespaceSettings(t *testing.T) {
	w := controltest.New(t)
	create := func(label, value string, change func(*swarm.ServiceSpec)) error {
		spec := controltest.Spec("web")
		spec.Labels = map[string]string{label: value}
		change(&spec)
		_, err := serviceapi.Create(t.Context(), w.Control, spec, "")
		return err
	}
	unchanged := func(*swarm.ServiceSpec) {}
	for _, change := range []func(*swarm.ServiceSpec){
		func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "host"}}
		},
		func(s *swarm.ServiceSpec) {
			s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80}}}
		},
		func(s *swarm.ServiceSpec) { s.Labels[api.HTTPLabel] = "web.test" },
	} {
		controltest.WantError(t, create(api.NetworkModeLabel, "none", change), errdefs.IsInvalidArgument, api.NetworkModeLabel)
	}
	controltest.WantError(t, create(api.HostNamespacesLabel, "pid,net", unchanged), errdefs.IsInvalidArgument, "pid,net")
	controltest.WantError(t, create(api.HostNamespacesLabel, "pid", unchanged), errdefs.IsPermissionDenied, "--allow-privileged")
}
