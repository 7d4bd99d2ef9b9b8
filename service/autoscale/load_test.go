package autoscale

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// TestWhyNotFewer checks that a reason says what the decision was based on.
func TestWhyNotFewer(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		cpu  []float64 // of tasks that count
		want string
	}{
		{[]float64{0.6, 0.6}, "the load needs as many"},
		{[]float64{0.3, 0.3}, "with fewer, the load would be close to the target"},
		{[]float64{0.02}, "fewer may do, but 1 of 2 tasks do not count yet, and are taken to be busy"},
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

// TestNoTaskExceedsItsLimit has figures a little above the limit, as periods of the kernel and samples do not
// begin together.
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
