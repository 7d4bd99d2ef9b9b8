package orchestrator

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestWantedTasks(t *testing.T) {
	s := store.New()
	if err := s.Update(t.Context(), func(tx *store.Tx) error {
		for id, availability := range map[string]swarm.NodeAvailability{"n1": "active", "n2": "active", "n3": "pause", "n4": "drain"} {
			n := &api.Node{Meta: api.Meta{ID: id}, Spec: swarm.NodeSpec{Availability: availability}}
			n.Description.Hostname = id
			if err := tx.Put(n); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	running := &api.Schedule{Runs: []api.Run{{Iteration: 1}, {Iteration: 2}, {Iteration: 3, Result: api.RunComplete}}}
	job := swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: new(uint64(4)), TotalCompletions: new(uint64(9))}}
	for name, c := range map[string]struct {
		want        int
		mode        swarm.ServiceMode
		labels      map[string]string
		constraints []string
		schedule    *api.Schedule
	}{
		"replicas":             {want: 3, mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(3))}}},
		"stopped":              {want: 0, mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(3))}}, labels: map[string]string{"shoal.stopped": "true"}},
		"asleep":               {want: 1, mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(0))}}, labels: map[string]string{api.AutoscaleLabel: "0-5"}},
		"global":               {want: 3, mode: swarm.ServiceMode{Global: &swarm.GlobalService{}}},
		"global on some nodes": {want: 2, mode: swarm.ServiceMode{Global: &swarm.GlobalService{}}, constraints: []string{"node.hostname!=n1"}},
		"job":                  {want: 4, mode: job},
		"job between runs":     {want: 4, mode: job, schedule: &api.Schedule{}},
		"two runs at once":     {want: 8, mode: job, schedule: running},
	} {
		service := &api.Service{Schedule: c.schedule, Spec: swarm.ServiceSpec{
			Annotations: swarm.Annotations{Labels: c.labels}, Mode: c.mode,
			TaskTemplate: swarm.TaskSpec{Placement: &swarm.Placement{Constraints: c.constraints}},
		}}
		if got := wantedTasks(s.View(), service); got != c.want {
			t.Errorf("%s: %d tasks, want %d", name, got, c.want)
		}
	}
}

// BenchmarkWithinQuota measures the overhead that a quota check adds to the transaction that scales up a
// service, in a cluster with 10,000 services.
func BenchmarkWithinQuota(b *testing.B) {
	for _, perStack := range []int{20, 1000, 10_000} {
		b.Run(fmt.Sprint("stack-of-", perStack), func(b *testing.B) {
			s := store.New()
			for i := range 10 {
				if err := s.Update(b.Context(), func(tx *store.Tx) error {
					for j := range 1000 {
						n := i*1000 + j
						if err := tx.Put(&api.Service{Meta: api.Meta{ID: fmt.Sprint(n)}, Spec: swarm.ServiceSpec{
							Annotations: swarm.Annotations{Name: fmt.Sprint("service", n), Labels: map[string]string{api.StackLabel: fmt.Sprint("stack", n/perStack)}},
							Mode:        swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(2))}},
						}}); err != nil {
							return err
						}
					}
					return tx.Put(&api.Quota{Meta: api.Meta{ID: "q"}, Stack: "stack0", QuotaLimits: api.QuotaLimits{Tasks: api.MaxTasks}})
				}); err != nil {
					b.Fatal(err)
				}
			}
			was, _ := s.View().Services.Get("0")
			is := api.Clone(was)
			is.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(3))}
			if err := s.Update(b.Context(), func(tx *store.Tx) error {
				for b.Loop() {
					if err := WithinQuota(tx, was, is); err != nil {
						return err
					}
				}
				return nil
			}); err != nil {
				b.Fatal(err)
			}
		})
	}
}
