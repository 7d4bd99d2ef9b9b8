package docker

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// testOpenFiles checks that the default limit gives way to the limits of the service and of the engine.
func testOpenFiles(t *testing.T, b *bench) {
	b.Tasks.cfg.MaxOpenFiles = func() int64 { return 4096 }
	own := []*container.Ulimit{{Name: "nofile", Soft: 100, Hard: 200}}
	want := func(ofService []*container.Ulimit, limits string) {
		t.Helper()
		s, a := b.state("true", func(spec *swarm.ServiceSpec, _ *api.Task) { spec.TaskTemplate.ContainerSpec.Ulimits = ofService })
		id, _, err := b.Tasks.Create(t.Context(), s, a)
		if err != nil {
			t.Fatal(err)
		}
		in, err := b.Conn.client.ContainerInspect(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(in.HostConfig.Ulimits); got != limits {
			t.Errorf("the limits are %s, want %s", got, limits)
		}
	}
	want(nil, "[nofile=4096:4096]")
	want(own, "[nofile=100:200]")
	b.Conn.hostDefaults.Store(&container.HostConfig{Resources: container.Resources{Ulimits: own}})
	want(nil, "[]")
}
