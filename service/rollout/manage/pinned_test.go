package manage

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestPinnedServices(t *testing.T) {
	volumes := []api.VolumeStatus{{Name: "data", Services: []string{"db"}}, {Name: "log", Services: []string{"db"}}}
	volumes = append(volumes, api.VolumeStatus{Name: "config", Services: []string{"web"}, Unwritten: true})
	volumes[0].HA = true
	volumes = append(volumes, api.VolumeStatus{Name: "jobs", Services: []string{"queue"}, HA: true, MovesOnDrain: true})
	const want = "Node n1 has the data of volumes data, log, so service db cannot run elsewhere."
	if got := PinnedServices("n1", volumes); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
