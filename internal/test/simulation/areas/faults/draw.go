package faults

import (
	"time"

	"shoal/internal/test/simulation/play"
	"shoal/internal/test/simulation/story"
)

// drawHost returns a word for Run.Pick. Faults matter most on the leader, and on hosts that run tasks.
func drawHost(d *play.Draft) string {
	if s, ok := d.Service(nil); ok && d.Chance(0.35) {
		return "runs:" + s.Name
	}
	if d.Chance(0.5) {
		return "leader"
	}
	return d.Host()
}

// drawLength returns how long a fault lasts. Some faults end before any node notices them, some last about as long as
// an election or a heartbeat timeout, and some outlast the leases of exclusive tasks.
func drawLength(d *play.Draft) time.Duration {
	return d.Between(100*time.Millisecond, play.OneOf(d, 2*time.Second, 6*time.Second, 12*time.Second, 25*time.Second, 40*time.Second))
}

func drawHostFault(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("host", drawHost(d), "for", drawLength(d)), true
}

func hasLinks(d *play.Draft) bool { return d.Managers+d.Workers > 1 }
