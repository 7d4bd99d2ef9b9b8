package volumes_test

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Deployments do not update a service that is replaced or exists only for one-off commands, so its labels can be outdated.
func TestOutdatedServiceDoesNotOverrideVolumeLabels(t *testing.T) {
	stopped := func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, true) }
	for label, value := range map[string]string{api.ReplacedByLabel: "sql", api.OnlyForRunLabel: "true"} {
		t.Run(label, func(t *testing.T) {
			simulate(t, 2, func(w *world) {
				w.deploy("db", "n1", mounts("data", "shoal.ha=false", "removed=true"))
				w.change("db", addLabel(label, value), stopped, replicas(0))
				w.rest()
				w.create("sql", mounts("data", "shoal.ha=true"))
				w.runs("sql", "n1")
				w.copied("data", "n2")

				// The labels also stay in the middle of the next rename.
				w.change("sql", addLabel(api.ReplacedByLabel, "next"), stopped, replicas(0))
				w.rest()
				if labels := w.volume("data").Labels; !api.IsHA(labels) || labels["removed"] != "" {
					w.t.Errorf("the volume has the labels %v", labels)
				}
			})
		})
	}
}

func TestChangedSettingReplacesNoTask(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.deploy("db", "n1", mounts("data"))
		before := w.tasks("db")[0]
		w.change("db", relabeled("shoal.copies=2", "shoal.trash=14d"))
		w.copied("data", "n2")
		if tasks := w.tasks("db"); len(tasks) != 1 || tasks[0].ID != before.ID {
			w.t.Errorf("the service has the tasks %+v, want only %s", tasks, before.ID)
		}
	})
}

func TestLatestSettingApplies(t *testing.T) {
	for _, names := range [][2]string{{"a", "z"}, {"z", "a"}} {
		t.Run(names[0], func(t *testing.T) {
			simulate(t, 2, func(w *world) {
				hasTrash := func(want string) {
					w.await("the trash time is "+want, func() bool { return w.volume("data").Labels[api.TrashLabel] == want })
				}
				w.deploy(names[0], "n1", mounts("data", "shoal.trash=1d"))
				w.create(names[1], mounts("data", "shoal.trash=2d"), readOnly)
				hasTrash("2d")
				w.change(names[0], relabeled("shoal.trash=3d"))
				hasTrash("3d")
				w.change(names[1], restarted)
				w.rest()
				hasTrash("3d")
			})
		})
	}
}

// relabeled replaces the labels of the first mount.
func relabeled(labels ...string) option {
	return func(s *swarm.ServiceSpec) {
		c := s.TaskTemplate.ContainerSpec
		c.Mounts = slices.Clone(c.Mounts)
		c.Mounts[0].VolumeOptions = &mount.VolumeOptions{Labels: labelMap(labels...)}
	}
}
