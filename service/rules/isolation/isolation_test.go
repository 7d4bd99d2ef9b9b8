package isolation

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func original() swarm.ServiceSpec {
	labels := map[string]string{
		api.HTTPLabel: "shop.example.com", "Traefik.enable": "true", api.HostIPLabel: "127.0.0.1", api.ScheduleLabel: "@daily", "team": "a",
	}
	return swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: "copy_web", Labels: labels},
		TaskTemplate: swarm.TaskSpec{Networks: []swarm.NetworkAttachmentConfig{{Target: "own"}, {Target: "shared"}}},
		EndpointSpec: &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80}}},
	}
}

func isOwn(target string) bool { return target == "own" }

// abilities returns what a spec can do.
func abilities(spec swarm.ServiceSpec) (all []api.Allowance) {
	if slices.ContainsFunc(slices.Collect(maps.Keys(spec.Labels)), api.ConcernsHTTP) {
		all = append(all, api.AllowRoutes)
	}
	if len(spec.EndpointSpec.Ports) > 0 || spec.Labels[api.HostIPLabel] != "" {
		all = append(all, api.AllowPorts)
	}
	if spec.Labels[api.StoppedLabel] == "" {
		all = append(all, api.AllowSchedules)
	}
	if !api.BlocksOutbound(spec.Labels) || len(spec.TaskTemplate.Networks) > 1 {
		all = append(all, api.AllowOutbound)
	}
	return all
}

func TestCopyCanDoOnlyWhatIsAllowed(t *testing.T) {
	spec := original()
	for _, allowed := range [][]api.Allowance{nil, {api.AllowRoutes}, {api.AllowPorts, api.AllowSchedules}, All(), {api.AllowOutbound}} {
		if _, err := Isolate(&spec, allowed, isOwn); err != nil {
			t.Fatal(err)
		}
		if got := abilities(spec); !slices.Equal(got, allowed) {
			t.Errorf("with %v allowed, the service has %v", allowed, got)
		}
		if got, isIsolated := Allowed(spec.Labels); !isIsolated || len(got) != len(allowed) {
			t.Errorf("with %v allowed, the label has %v", allowed, got)
		}
	}
	if Undo(&spec); !reflect.DeepEqual(spec, original()) {
		t.Errorf("Undo gave %+v", spec)
	}
}

func TestServiceWithoutOwnNetworkGetsNone(t *testing.T) {
	spec := original()
	spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "bridge"}}
	if _, err := Isolate(&spec, nil, isOwn); err != nil || spec.Labels[api.NetworkModeLabel] != "none" {
		t.Errorf("labels %v, error %v", spec.Labels, err)
	}
	spec = original()
	spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "host"}}
	if _, err := Isolate(&spec, nil, isOwn); err == nil {
		t.Error("a service on the host network was isolated")
	}
}
