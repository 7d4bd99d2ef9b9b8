package faults

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// The checker "managers" requires that all managers of a converged cluster reach the same log index, and have the same objects there.

const (
	managersChecker = "managers"
	// catchUpTime is how long the checker waits for a moment at which no commit is on its way to a follower.
	catchUpTime = 15 * time.Second
)

// managerHosts returns the hosts that are meant to be managers of the cluster, whether or not they work at the moment.
func managerHosts(r *play.Run) []*world.Host {
	return slices.DeleteFunc(r.Hosts(), func(h *world.Host) bool {
		n := h.Node()
		return n == nil || n.Role != swarm.NodeRoleManager || h.IsOutsider() || r.Facts.Holds(play.Fact{Kind: play.Retired, Host: h.Name})
	})
}

func checkManagers(r *play.Run) {
	hosts := managerHosts(r)
	if len(hosts) < 2 {
		return
	}
	views, indexes := make([]*store.View, len(hosts)), make([]uint64, len(hosts))
	haveSameIndex := world.Until(catchUpTime, func() bool {
		for i, h := range hosts {
			if views[i] = h.OwnState(); views[i] != nil {
				indexes[i] = views[i].Index
			}
		}
		return !slices.Contains(views, nil) && slices.Min(indexes) == slices.Max(indexes)
	})
	if !haveSameIndex {
		r.Violationf(managersChecker, "the managers %v stay at the log indexes %v", namesOf(hosts), indexes)
		return
	}
	r.Reach("checked: the managers have the same state")
	first := encodeObjects(views[0])
	for i, view := range views[1:] {
		other := encodeObjects(view)
		for _, key := range slices.Concat(slices.Sorted(maps.Keys(first)), slices.Sorted(maps.Keys(other))) {
			if first[key] != other[key] {
				r.Violationf(managersChecker, "at log index %d, the %s differs:\n%s: %s\n%s: %s",
					view.Index, key, hosts[0].Name, first[key], hosts[i+1].Name, other[key])
				return
			}
		}
	}
}

// encodeObjects returns the objects of a state as JSON, by kind and ID.
func encodeObjects(view *store.View) map[string]string {
	all := map[string]string{}
	for o := range view.Objects() {
		encoded, err := json.Marshal(o)
		world.Must(err)
		all[fmt.Sprint(o.Kind(), " ", o.GetMeta().ID)] = string(encoded)
	}
	return all
}

// shortenLog makes the managers keep only a number of log "entries". A manager that restarts or falls behind then needs a
// snapshot, which no story is long enough for otherwise.
func shortenLog(r *play.Run, args story.Args) {
	api := client.NewUnix(r.Manager().Socket)
	var cluster swarm.Swarm
	err := request(api, http.MethodGet, "/swarm", nil, &cluster)
	if err == nil {
		entries := uint64(max(1, args.Int("entries")))
		cluster.Spec.Raft.SnapshotInterval, cluster.Spec.Raft.LogEntriesForSlowFollowers = entries, entries
		err = request(api, http.MethodPost, fmt.Sprint("/swarm/update?version=", cluster.Version.Index), cluster.Spec, nil)
	}
	if err != nil {
		r.Tracef("the raft log keeps its length: %v", err)
	}
}
