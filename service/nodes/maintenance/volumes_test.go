package maintenance

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRebootWaitsForHighlyAvailableVolume(t *testing.T) {
	labels := map[string]string{api.HALabel: "true"}
	for want, change := range map[string]func(*api.Volume){
		"n2 draining": func(v *api.Volume) { v.Home = "node1" },
		"n2 failed: volume data could not move to another node, and stays here: no space": func(v *api.Volume) {
			v.Outcome = &api.VolumeOutcome{Kind: api.OperationMove, Failed: true, Text: "no space"}
			v.Stranded = v.Outcome.Text
		},
	} {
		w := newWorld(t, 1, 1)
		w.Put(&api.Volume{Meta: api.Meta{ID: "data"}, Name: "data", Labels: labels, Home: "node2", Created: true})
		w.runTask("db", "n2", func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{
				{Type: mount.TypeVolume, Source: "data", Target: "/data", VolumeOptions: &mount.VolumeOptions{Labels: labels}},
			}
		})
		if got := w.reboot("n2").Nodes[0].Interruptions; len(got) != 1 || !strings.Contains(got[0].Reason, "restarts on another node") {
			t.Errorf("interruptions: %+v", got)
		}
		w.until("n2 moving: volume data has not moved yet")
		stored, _ := w.View().Volumes.Get("data")
		volume := api.Clone(stored)
		change(volume)
		w.Put(volume)
		w.until(want)
	}
}
