package decide

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// workerChain returns the progress of a deployment in which worker depends on db through the job migrate.
func workerChain(startsFirst string) Progress {
	var steps []Step
	var after []compose.Dependency
	for _, name := range []string{"db", "migrate", "worker"} {
		s := &compose.Service{Key: name, After: after}
		s.Spec.Name, s.Spec.TaskTemplate.ContainerSpec = name, &swarm.ContainerSpec{Image: name}
		if name == "migrate" {
			s.Spec.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
		}
		if name == startsFirst {
			s.Spec.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}
		}
		steps = append(steps, Step{Service: s, Exists: true, Changes: true})
		after = []compose.Dependency{{Key: name, Condition: compose.Healthy}}
	}
	return NewProgress("shop", steps)
}

func TestEarlyStops(t *testing.T) {
	for _, test := range []struct{ replaced, startsFirst, want string }{
		{"db migrate worker", "", "worker"},
		{"db worker", "", "worker"},
		{"db migrate", "", ""},
		{"migrate worker", "", ""},
		{"db worker", "db", ""},
		{"db worker", "worker", ""},
	} {
		replaced := map[string]*swarm.ServiceSpec{}
		for name := range strings.FieldsSeq(test.replaced) {
			replaced[name] = &swarm.ServiceSpec{}
		}
		p := workerChain(test.startsFirst)
		if got := strings.Join(p.EarlyStops(replaced), " "); got != test.want {
			t.Errorf("%+v: %q may stop early", test, got)
		}
	}
}

func TestUpdateIsOverWhenADependencyHasFailed(t *testing.T) {
	for result, want := range map[health.Result]bool{health.Pending: false, health.Succeeded: false, health.Failed: true} {
		p := workerChain("")
		step, _ := p.TakeNext()
		db := NewFollower(step.Service, "db", health.Change{Changed: true})
		db.Result, db.Converged = result, result == health.Succeeded
		p.Followers = append(p.Followers, db)
		if got := p.IsOver("worker"); got != want {
			t.Errorf("with the result %v of the database, the worker's update is over: %t", result, got)
		}
		if got := p.IsOver("db"); got != (result != health.Pending) {
			t.Errorf("with the result %v, the database's update is over: %t", result, got)
		}
	}
}
