package play

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// ConvergeWithin is the time in which a cluster must converge after the last fault has ended.
	ConvergeWithin = 5 * time.Minute
	// stableFor is how long a cluster must stay converged.
	stableFor = 5 * time.Second
)

// Run is a story that is being played.
type Run struct {
	*world.World
	// Facts is what the operator has asked for, and what the adversary has done.
	Facts Facts
	Story story.Story

	ctx        context.Context // ends before the final checks
	background sync.WaitGroup
	preferred  atomic.Pointer[world.Host] // set by PreferManager

	mu     sync.Mutex
	rand   *rand.Rand
	pushed map[string]bool // the names of the images that Image has pushed
}

// Play plays a story in an empty world, which records the result. It stops early after a violation.
func Play(w *world.World, s story.Story, areas []Area) error {
	actions, err := actionsOf(s, areas)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	r := &Run{World: w, Story: s, ctx: ctx, rand: rand.New(rand.NewPCG(s.Seed, 1)), pushed: map[string]bool{}}
	forAll := func(part func(Area) func(*Run)) {
		for _, area := range areas {
			if do := part(area); do != nil && !r.Failed() {
				do(r)
			}
		}
	}
	r.traceContainers()
	forAll(func(a Area) func(*Run) { return a.Watch })
	r.formCluster(s.Steps[0].Args)
	forAll(func(a Area) func(*Run) { return a.Started })
	r.playSteps(s.Steps[1:], actions)
	r.Tracef("--- the story has ended")
	forAll(func(a Area) func(*Run) { return a.Repair })
	r.AwaitConvergence(areas)
	stop()
	r.background.Wait()
	forAll(func(a Area) func(*Run) { return a.Check })
	return nil
}

// actionsOf returns all actions by name, or an error if the story has a step that cannot be played.
func actionsOf(s story.Story, areas []Area) (map[string]Action, error) {
	if len(s.Steps) == 0 || s.Steps[0].Action != clusterAction {
		return nil, fmt.Errorf("the first step of a story must be %q", clusterAction)
	}
	actions := map[string]Action{"wait": {Do: func(*Run, story.Args) {}}}
	for _, area := range areas {
		for _, action := range area.Actions {
			if _, taken := actions[action.Name]; taken {
				return nil, fmt.Errorf("two actions are named %q", action.Name)
			}
			actions[action.Name] = action
		}
	}
	for _, step := range s.Steps[1:] {
		if _, known := actions[step.Action]; !known {
			return nil, fmt.Errorf("the story has the unknown action %q", step.Action)
		}
	}
	return actions, nil
}

func (r *Run) playSteps(steps []story.Step, actions map[string]Action) {
	var running sync.WaitGroup
	for _, step := range steps {
		if r.Failed() {
			return
		}
		time.Sleep(step.Wait)
		r.Tracef("--- %s", step)
		r.Reach("action: " + step.Action)
		if do := actions[step.Action].Do; step.Background {
			running.Go(func() { do(r, step.Args) })
		} else {
			do(r, step.Args)
		}
	}
	running.Wait()
}

// AwaitConvergence waits until all areas have been settled for a while, or reports a violation.
func (r *Run) AwaitConvergence(areas []Area) {
	began := time.Now()
	settledSince := began
	for !r.Failed() && time.Since(settledSince) < stableFor {
		time.Sleep(time.Second)
		var problems []error
		for _, area := range areas {
			if area.Settled != nil {
				problems = append(problems, area.Settled(r))
			}
		}
		if err := errors.Join(problems...); err != nil {
			settledSince = time.Now()
			if time.Since(began) > ConvergeWithin {
				r.Violationf("convergence", "%s after the last fault: %v", ConvergeWithin, err)
			}
		}
	}
}

// Go runs work beside the story, such as a client. The context ends before the final checks.
func (r *Run) Go(work func(context.Context)) { r.background.Go(func() { work(r.ctx) }) }

// IntN returns a random number from 0 to n-1, for choices that a story leaves open.
func (r *Run) IntN(n int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rand.IntN(n)
}
