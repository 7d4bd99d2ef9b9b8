package deployments

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// CrashedBefore returns api.StoredDeployment.CrashedBefore for a deployment that has changed nothing yet.
func CrashedBefore(v *store.View, d *api.StoredDeployment, now time.Time) (ids []string) {
	// The tasks of an unsuccessful deployment may have displaced the history of the last good release.
	if all := Of(v, d.Status.Stack); len(all) > 1 && all[len(all)-2].Status.Result != api.ReleaseSucceeded {
		ids = slices.Clone(all[len(all)-2].CrashedBefore)
	}
	running := api.EarlierWatch{Services: map[string]string{}}
	for s := range v.Services.By(store.ByStack, d.Status.Stack) {
		if !slices.Contains(s.FailedRevisions, s.Revision) && !s.Rollout().Unfinished() && !slices.Contains(ids, s.ID) {
			running.Services[s.ID] = s.Revision
		}
	}
	for _, s := range Watched(v, d.Status.Stack, running, now) {
		if s.Last != nil {
			ids = append(ids, s.Service.ID)
		}
	}
	return ids
}

// WatchedService is a service whose tasks are watched after a deployment, with their crashes.
type WatchedService struct {
	Service *api.Service
	health.Crashes
	// IsBroken is set if the crashes are enough evidence to fail the release.
	IsBroken bool
}

// Watched returns the services of a watch that still have the revision that the deployment gave them.
func Watched(v *store.View, stack string, w api.EarlierWatch, now time.Time) (all []WatchedService) {
	dependencies := sync.OnceValue(func() map[string][]api.Dependency { return releases.Dependencies(v, stack) })
	for _, id := range slices.Sorted(maps.Keys(w.Services)) {
		s, ok := v.Services.Get(id)
		if !ok || s.Revision != w.Services[id] {
			continue
		}
		query := health.CrashQuery{StoredService: withTasks(v, s), Revision: s.Revision, NodeDown: func(id string) bool {
			n, ok := v.Nodes.Get(id)
			return !ok || n.Status.State != swarm.NodeStateReady
		}}
		// The deployment has succeeded in spite of the crashes that it has seen.
		query.Tasks = slices.DeleteFunc(query.Tasks, func(t *api.Task) bool { return t.Version <= w.Version })
		found := health.FindCrashes(query, now)
		if found.Last != nil { // Reading the dependencies takes time, and they can only excuse crashes.
			for _, name := range releases.Needs(dependencies(), s.Spec.Name) {
				if other, ok := v.Services.One(store.ByName, name); ok {
					query.Dependencies = append(query.Dependencies, withTasks(v, other))
				}
			}
			found = health.FindCrashes(query, now)
		}
		all = append(all, WatchedService{Service: s, Crashes: found, IsBroken: found.IsRepeated && !slices.Contains(w.CrashedBefore, id)})
	}
	return all
}

func withTasks(v *store.View, s *api.Service) health.StoredService {
	return health.StoredService{Service: s, Tasks: slices.Collect(v.Tasks.By(store.ByService, s.ID))}
}
