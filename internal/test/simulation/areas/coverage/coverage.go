// Package coverage is the area of the simulation that makes sure that no feature is left out. It records the endpoints,
// labels and leader jobs that a story reaches, and has the actions for the features that no other area uses.
//
// The checker "results" requires that these features do what their commands report. A command may fail only
// while other areas disturb the cluster.
package coverage

import (
	"slices"
	"sync"

	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// area is the state of this area in one story.
type area struct {
	// turn is held during each step, because several steps change settings of the whole cluster. It guards all other fields.
	turn     sync.Mutex
	steps    int
	receiver *outside.Webhooks
}

// action is an action whose Do function gets a trial.
type action struct {
	name   string
	weight int
	draw   func(*play.Draft) story.Args // nil if the action has no arguments
	do     func(*trial, story.Args)
}

// New returns the area for one story.
func New() play.Area {
	a := &area{}
	var actions []play.Action
	all := slices.Concat(
		monitoringActions(), taskActions(), imageActions(), objectActions(), ruleActions(), settingActions(), scenarios(),
		lifecycleActions(),
	)
	for _, one := range all {
		actions = append(actions, a.bind(one))
	}
	return play.Area{Name: "coverage", Actions: actions, Watch: watch}
}

func (a *area) bind(one action) play.Action {
	draw := func(d *play.Draft) (story.Args, bool) {
		if one.draw == nil {
			return nil, true
		}
		return one.draw(d), true
	}
	do := func(r *play.Run, step story.Args) {
		a.turn.Lock()
		defer a.turn.Unlock()
		if a.receiver == nil {
			var err error
			a.receiver, err = outside.NewWebhooks(outside.IP + ":0")
			world.Must(err)
		}
		a.steps++
		t := newTrial(r, a.steps, a.receiver)
		t.isScenario = one.weight == 0
		defer t.end()
		one.do(t, step)
	}
	return play.Action{Name: one.name, Weight: one.weight, Draw: draw, Do: do}
}

// oneOf returns a draw function that chooses the value of one argument.
func oneOf(key string, values ...string) func(*play.Draft) story.Args {
	return func(d *play.Draft) story.Args { return story.NewArgs(key, play.OneOf(d, values...)) }
}
