package volumes_test

import (
	"testing"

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
