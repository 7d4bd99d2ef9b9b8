package volumes_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/writers"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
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

// deployment declares the volumes of a project, and returns a function that creates one of its services.
func (w *world) deployment(project ...*swarm.ServiceSpec) func(swarm.ServiceSpec) {
	declared, err := writers.DeclareVolumes("", project...)
	w.must(err)
	ctx, err := w.WithDeployment(w.ctx, control.Deployment{Stack: "shop", Volumes: writers.Shared(declared), IsPlanned: true})
	w.must(err)
	return func(spec swarm.ServiceSpec) {
		_, err := serviceapi.Create(ctx, w.Control, spec, "")
		w.must(err)
	}
}

func TestConflictingSettingsAreRefused(t *testing.T) {
	for _, names := range [][2]string{{"a", "z"}, {"z", "a"}} {
		t.Run(names[0], func(t *testing.T) {
			simulate(t, 2, func(w *world) {
				w.deploy(names[0], "n1", mounts("data", "shoal.trash=1d"))
				_, err := serviceapi.Create(w.ctx, w.Control, controltest.Spec(names[1], mounts("data", "shoal.trash=2d"), readOnly), "")
				want := fmt.Sprintf("shoal.trash=2d in service %s, and shoal.trash=1d in service %s", names[1], names[0])
				if !strings.Contains(controltest.ErrorText(err), want) {
					w.t.Errorf("error %v, want %q", err, want)
				}
				w.create(names[1], mounts("data", "shoal.copies=2"), readOnly)
				w.change(names[0], relabeled("shoal.trash=3d"))
				w.hasLabels("data", "shoal.trash=3d", "shoal.copies=2")
				w.change(names[1], relabeled())
				w.hasLabels("data", "shoal.trash=3d")
			})
		})
	}
}

// Docker's client updates the services of a stack file one after the other, in any order.
func TestStackFileChangesASettingOfSeveralServices(t *testing.T) {
	simulate(t, 2, func(w *world) {
		const inShop = api.StackLabel + "=shop"
		shop := addLabel(api.StackLabel, "shop")
		w.deploy("shop_a", "n1", shop, mounts("data", inShop, "shoal.trash=1d", "shoal.may-shrink=true"))
		w.create("shop_z", shop, mounts("data", inShop, "shoal.trash=1d", "shoal.may-shrink=true"), readOnly)
		w.change("shop_z", relabeled(inShop, "shoal.trash=2d"))
		w.change("shop_a", restarted)
		w.rest()
		w.hasLabels("data", inShop, "shoal.trash=2d")
	})
}

func TestAutomaticRollbackReturnsTheSettings(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.deploy("db", "n1", mounts("data", "shoal.trash=1d"))
		w.locked(func() { w.nodes["n1"].broken = true })
		w.change("db", relabeled("shoal.trash=2d"), restarted, func(s *swarm.ServiceSpec) {
			s.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.UpdateFailureActionRollback}
		})
		w.hasLabels("data", "shoal.trash=2d")
		w.await("the volume has its earlier setting", func() bool { return w.volume("data").Labels[api.TrashLabel] == "1d" })
		w.locked(func() { w.nodes["n1"].broken = false })
	})
}

func TestSlotsGetTheSettingsOfTheirService(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.create("db", mounts("data{{.Task.Slot}}", "shoal.trash=1d"), replicas(2))
		w.rest()
		w.change("db", replicas(1))
		w.rest()
		w.change("db", relabeled("shoal.trash=2d"))
		w.change("db", replicas(2))
		w.rest()
		w.hasLabels("data1", "shoal.trash=2d")
		w.hasLabels("data2", "shoal.trash=2d")
	})
}

func TestVolumeThatIsDeclaredDuringItsRemovalGetsAHome(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.deploy("db", "n1", mounts("data"))
		w.must(serviceapi.Remove(w.ctx, w.Control, "db"))
		w.rest()
		w.must(volumeapi.Remove(w.ctx, w.Control, "data", false))
		w.create("db", mounts("data", "shoal.trash=2d"))
		w.await("the volume has a new home", func() bool {
			v := w.volume("data")
			return v != nil && v.State == api.VolumeReady && v.Home != ""
		})
		w.hasLabels("data", "shoal.trash=2d")
	})
}

func (w *world) hasLabels(volume string, labels ...string) {
	w.t.Helper()
	if got := w.volume(volume).Labels; !maps.Equal(got, labelMap(labels...)) {
		w.t.Errorf("volume %s has the labels %v, want %v", volume, got, labels)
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

func TestLabelOfAnEarlierReaderApplies(t *testing.T) {
	simulate(t, 2, func(w *world) {
		w.create("web", mounts("data", "shoal.backup=false"), readOnly)
		w.create("db", mounts("data", "shoal.trash=2d"))
		w.hasLabels("data", "shoal.backup=false", "shoal.trash=2d")
	})
}
