package volumeapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// separateReaderWarnings warns a writer whose volume gets no home node because the replicas of another service already
// read it. Each node then has a separate volume, so those replicas may never see the writer's data.
func separateReaderWarnings(v *store.View, s *api.Service) (out []string) {
	if v.Cluster() == nil || !v.Cluster().AssignsVolumeHomes() || v.Nodes.Len() < 2 {
		return nil
	}
	for _, m := range namedMounts(s) {
		if m.PerSlot || !lacksDefaultHome(v, s, m) {
			continue
		}
		if readers := replicatedReaders(v, s, m.Name); len(readers) > 0 {
			out = append(out, fmt.Sprintf("each node has a separate volume %s, so the replicas of %s on other nodes do not see what service %s writes: "+
				`if their placement allows them all on the node of %[3]s, run "shoal volume update --home NODE %[1]s" with that node; `+
				"to keep separate volumes, give the volume the label %[4]s=false",
				m.Name, strings.Join(readers, ", "), s.Spec.Name, api.HomeLabel))
		}
	}
	return out
}

// replicatedReaders names the services with several replicas that read a volume, as the user of service s may see them.
func replicatedReaders(v *store.View, s *api.Service, name string) (names []string) {
	reads := func(m api.VolumeMount) bool { return m.Name == name && m.ReadOnly && m.RunsOnHomeNode() }
	for other := range v.Services.By(store.ByVolume, name) {
		if runsSeveralReplicas(&other.Spec) && !other.Settings().Stopped && slices.ContainsFunc(namedMounts(other), reads) {
			names = append(names, serviceName(other, s))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
