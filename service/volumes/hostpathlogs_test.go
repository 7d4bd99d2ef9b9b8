package volumes_test

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// bindsAt is like binds, with another path in the container.
func bindsAt(path, target string) option {
	return func(s *swarm.ServiceSpec) {
		binds(path)(s)
		all := s.TaskTemplate.ContainerSpec.Mounts
		all[len(all)-1].Target = target
	}
}

// deployLogger runs the service web on n2, with logs in shopPath.
func (w *world) deployLogger(options ...option) {
	w.setPath(shopPath, withFiles, "n2")
	w.deploy("web", "n2", append(options, bindsAt(shopPath, "/var/log/nginx"))...)
	w.rest()
}

func TestLogsHoldNoServiceDown(t *testing.T) {
	scenarios{
		"the record follows the service after a loss": func(w *world) {
			w.deployLogger(constrained("node.hostname!=n1"))
			w.lose("n2")
			w.runs("web", "n3")
			w.await("the home is n3", func() bool { return w.volume(shopPathName).Home == "n3" })
		},
		"a drain": func(w *world) {
			w.deployLogger()
			w.leaves("web", "n2")
		},
		"an update continues the same files": func(w *world) {
			w.deployLogger()
			w.deploy("other", "n2")
			w.change("web", restarted)
			w.rest()
			w.runs("web", "n2")
		},
		"replicas are spread": func(w *world) {
			w.create("web", replicas(3), bindsAt(shopPath, "/var/log"))
			w.runs("web", "n1", "n2", "n3")
		},
		"a reader starts beside the writer, and is not held either": func(w *world) {
			w.deployLogger()
			w.create("shipper", bindsAt(shopPath+":ro", "/logs"))
			w.runs("shipper", "n2")
			w.leaves("shipper", "n2")
		},
		"a volume fails over without the logs, but is backed up with them": func(w *world) {
			w.deployLogger(mounts("shop_data", "shoal.copies=2", acceptsLoss), constrained("node.hostname!=n1"))
			w.copied("shop_data", "n3")
			if got := volumes.OtherData(volumes.NewSurvey(w.View()).Volume("shop_data")).Names(); !slices.Equal(got, []string{shopPathName}) {
				w.t.Fatalf("the volume is backed up with %v", got)
			}
			w.lose("n2")
			w.runs("web", "n3")
		},
		"a record that does not know of logs restarts nothing": func(w *world) {
			w.deployLogger()
			w.stopLeader()
			vol, task := api.Clone(w.volume(shopPathName)), api.Clone(w.tasks("web")[0])
			vol.Logs = false
			task.SetData(api.TaskData{HostPaths: []api.TaskHostPath{{Name: shopPathName, HostPath: shopPath, OneWriter: true}}})
			w.Put(vol, task)
			w.lead()
			time.Sleep(time.Minute)
			if len(w.tasks("web")) != 1 || !w.volume(shopPathName).Logs {
				w.t.Fatal("the task was replaced, or the record was not updated")
			}
			w.leaves("web", "n2")
		},
		"a service that writes data to the same path stays": func(w *world) {
			w.deployLogger(constrained("node.hostname!=n1"))
			w.create("db", bindsAt(shopPath, "/var/logbook"))
			w.runs("db", "n2")
			w.lose("n2")
			w.runs("web", "n3")
			time.Sleep(time.Hour)
			w.waits("db", "is on node n2")
		},
	}.run(t)
}
