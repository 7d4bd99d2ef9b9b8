package volumeapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

func onlyReads(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts[0].ReadOnly = true }

func TestWriterIsWarnedAboutReadersWithSeparateVolumes(t *testing.T) {
	const warning = "each node has a separate volume data, so the replicas of service web on other nodes do not see what service db writes"
	data, shared, separate := mounts("data"), mounts("data", "shoal.home=true"), mounts("data", "shoal.home=false")
	for name, tt := range map[string]struct {
		reader, writer []option
		isImported     bool
		wantsWarning   bool
	}{
		"a reader with two replicas":  {reader: []option{data, onlyReads, replicas(2)}, writer: []option{data}, wantsWarning: true},
		"a reader with one replica":   {reader: []option{data, onlyReads}, writer: []option{data}},
		"replicas that write":         {reader: []option{data, replicas(2)}, writer: []option{data}},
		"a writer with two replicas":  {reader: []option{data, onlyReads, replicas(2)}, writer: []option{data, replicas(2)}},
		"shoal.home=true":             {reader: []option{shared, onlyReads, replicas(2)}, writer: []option{shared}},
		"shoal.home=false":            {reader: []option{separate, onlyReads, replicas(2)}, writer: []option{separate}},
		"a cluster that was imported": {reader: []option{data, onlyReads, replicas(2)}, writer: []option{data}, isImported: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.editCluster(func(c *api.Cluster) { c.VolumeHomes = !tt.isImported })
			w.Create(controltest.Spec("web", tt.reader...))
			db := w.Create(controltest.Spec("db", tt.writer...))
			got := strings.Join(volumeapi.Warnings(w.View(), db), "\n")
			if strings.Contains(got, warning) != tt.wantsWarning {
				t.Errorf("the warnings are %q; want the one about separate volumes: %t", got, tt.wantsWarning)
			}
		})
	}
}

func TestUserChoosesAHomeForReplicasThatOnlyRead(t *testing.T) {
	chooseHome := func(spec ...option) error {
		w := newWorld(t)
		w.Create(controltest.Spec("web", spec...))
		w.answers["node2"].Volumes["data"] = api.VolumeFacts{Exists: true, HasData: true}
		return volumeapi.Update(t.Context(), w.Control, "data", api.VolumeChange{Home: "n2"})
	}
	if err := chooseHome(mounts("data"), onlyReads, replicas(2)); err != nil {
		t.Errorf("replicas that read: %v", err)
	}
	wantRefusal(t, chooseHome(mounts("data"), replicas(2)), "each replica of service web uses the volume on its own node")
}
