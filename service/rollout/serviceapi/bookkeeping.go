package serviceapi

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// onlyBookkeeping reports whether a change only stores a new build receipt or, during a stack deployment, the current
// registry credentials. Such a change is not an update: the service keeps its previous spec, its update status and the
// run of its job.
func (ch *change) onlyBookkeeping(v *store.View, s, old *api.Service) bool {
	if old == nil || ch.Rollback || s.Revision != old.Revision {
		return false
	}
	was, is := old.Spec, s.Spec
	was.Labels, is.Labels = api.WithoutBookkeeping(was.Labels), api.WithoutBookkeeping(is.Labels)
	if !specs.Same(&was, &is) {
		return false
	}
	// Outside a deployment, an update without changes is how users run a job again or resume a paused update.
	if !ch.inDeployment && specs.Same(&old.Spec, &s.Spec) {
		return false
	}
	// Deploying again retries what has failed without harm to running tasks, for example with corrected credentials.
	last := health.StoredUpdate(old)
	return !last.BeforeStuck() && !last.PreparationFailed() && !JobFailed(v, old)
}

// keepsRun reports whether a change is no reason to run a job again, because it concerns only the job's volumes. A job that
// has failed is retried, and the rollback of a stack decides itself whether a job runs.
func (ch *change) keepsRun(v *store.View, s, old *api.Service) bool {
	return ch.restored == nil && s.Revision == old.Revision && specs.SameButVolumeSettings(&old.Spec, &s.Spec) && !JobFailed(v, old)
}

// JobFailed applies health.JobFailed to a stored service.
func JobFailed(v *store.View, s *api.Service) bool {
	if !api.Job(s.Spec.Mode) || s.Schedule != nil {
		return false
	}
	o := health.Observation{Service: swarm.Service{Spec: s.Spec, JobStatus: s.JobStatus}}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		o.Tasks = append(o.Tasks, dockerTask(v, t))
	}
	return health.JobFailed(o)
}
