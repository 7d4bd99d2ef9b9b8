package faults

import (
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// intoNextStep gives faults the argument "after". Such a fault waits in the background, and begins in the middle of the next step.
// Without it, most faults would begin while the operator does nothing.
func intoNextStep(faults []play.Action) (actions []play.Action) {
	for _, fault := range faults {
		action := fault
		action.Draw = func(d *play.Draft) (story.Args, bool) {
			args, ok := fault.Draw(d)
			if !ok || d.Chance(0.4) {
				return args, ok
			}
			after := d.Between(0, play.OneOf(d, time.Second, 3*time.Second, 8*time.Second)) + time.Duration(d.IntN(100))*time.Millisecond
			d.AddStep(story.Step{Action: fault.Name, Args: args.With("after", after), Background: true})
			return nil, false
		}
		action.Do = func(r *play.Run, args story.Args) {
			time.Sleep(args.Duration("after"))
			fault.Do(r, args)
		}
		actions = append(actions, action)
	}
	return actions
}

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
