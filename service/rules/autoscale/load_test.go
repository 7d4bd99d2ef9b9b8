package autoscale

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestWhyNotFewer checks that the autoscaler's reason for not scaling down states what the decision was based on.
func TestWhyNotFewer(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		cpu  []float64 // CPU usage of the tasks whose metrics are taken into account
		want string
	}{
		{[]float64{0.6, 0.6}, "the load needs this many replicas"},
		{[]float64{0.3, 0.3}, "with fewer replicas, the load would be close to the target"},
		{[]float64{0.02}, "fewer replicas may be enough, but 1 of 2 tasks have no usable metrics yet and are assumed to be busy"},
	} {
		s, err := Parse(labelsOf("=1-5"))
		if err != nil {
			t.Fatal(err)
		}
		in := Input{Now: now, Replicas: 2}
		for _, cpu := range c.cpu {
			in.Tasks = append(in.Tasks, Task{Since: now.Add(-time.Hour), Usage: api.TaskUsage{At: now, CPU: cpu}})
		}
		if d := new(Policy).Decide(s, in); d.Replicas != 2 || d.Why != c.want {
			t.Errorf("%v: %d replicas: %s; want 2: %s", c.cpu, d.Replicas, d.Why, c.want)
		}
	}
}

// TestNoTaskExceedsItsLimit tests CPU metrics slightly above the task's limit. Such values occur because the
// kernel's CPU quota periods are not aligned with the sampling intervals.
func TestNoTaskExceedsItsLimit(t *testing.T) {
	now := time.Now()
	for _, cpu := range []float64{0.098, 0.1, 0.102, 0.11} {
		busy := Task{Since: now.Add(-time.Hour), Usage: api.TaskUsage{At: now, CPU: cpu}, Resources: &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: 1e8}}}
		for replicas := 1; replicas <= 2; replicas++ {
			if d := new(Policy).Decide(parsed(t, "=1-5|.cpu=50%"), Input{Now: now, Replicas: replicas, Tasks: []Task{busy}}); d.Replicas != 2 {
				t.Errorf("%g of 0.1 cores: from %d replicas to %d, want 2: %s", cpu, replicas, d.Replicas, d.Why)
			}
		}
	}
}
