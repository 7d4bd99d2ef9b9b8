package volumes_test

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestDroppedMountLosesItsRecordedPath(t *testing.T) {
	simulate(t, 2, func(w *world) {
		target := func(volume string) string { return w.volume(volume).LastMounts[0].Target }
		w.deployWithLog()
		w.change("db", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts = nil }, mounts("data"))
		w.await("the path is cleared", func() bool { return target("log") == "" })
		w.removeService("db")
		w.await("the volume is unused", func() bool { return len(w.volume("data").Services) == 0 })
		if target("data") == "" {
			w.t.Error("the path of a removed service is cleared")
		}
	})
}
