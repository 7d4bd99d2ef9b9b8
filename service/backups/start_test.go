package backups

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func TestRestoreWithAFailedJob(t *testing.T) {
	for name, test := range map[string]struct {
		savedAfter time.Duration // the time from the failure to the backup
		isProblem  bool
	}{
		"failed before the backup": {time.Hour, false},
		"failed after the restore": {-time.Hour, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := controltest.New(t)
				job := w.Create(controltest.Spec("migrate", func(s *swarm.ServiceSpec) {
					s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
					s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
				}))
				began := time.Now()
				w.Put(&api.Task{
					Meta: api.Meta{ID: api.NewID()}, ServiceID: job.ID, Revision: job.Revision, Iteration: new(job.JobStatus.JobIteration.Index),
					DesiredState: swarm.TaskStateShutdown, Status: swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: began},
				})
				r := newRestorer(w)
				if err := r.startServices(t.Context(), api.RestoreStatus{SavedAt: began.Add(test.savedAfter)}); err != nil {
					t.Fatal(err)
				}
				isNoted := strings.Contains(strings.Join(r.notes, "\n"), "shoal service update --force migrate")
				if (len(r.problems) > 0) != test.isProblem || isNoted == test.isProblem {
					t.Errorf("the problems are %q, and the notes %q", r.problems, r.notes)
				}
				if took := time.Since(began); !test.isProblem && took >= failTimeout {
					t.Errorf("the restore has waited for %s", took)
				}
			})
		})
	}
}
