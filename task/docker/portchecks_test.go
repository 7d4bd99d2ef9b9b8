package docker

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

func TestClosedPortDoesNotDelayTheStartOfSidecars(t *testing.T) {
	web := []uint16{80}
	checks, started := portChecks{ports: web, must: web, hasSidecars: true}, time.Now()
	for age, want := range map[time.Duration]api.Listening{time.Minute: {Awaited: true}, listenWithin: {Closed: web, Overdue: true}} {
		c := &task.Container{Health: task.Healthy}
		checks.evaluate(nil, web, true, started, started.Add(age)).addTo(c, false)
		if c.Health != task.Healthy || !c.Listening.Equal(&want) {
			t.Errorf("after %s, the container is %s with %+v, want %+v", age, c.Health, c.Listening, want)
		}
	}
}
