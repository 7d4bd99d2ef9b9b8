package play

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// FaultsArea is the name of the adversary's area. Most stories use it, whatever their theme.
const FaultsArea = "faults"

// Draft is a story that is being generated. It knows what the steps so far intend, not what they will achieve.
type Draft struct {
	*rand.Rand
	Managers, Workers int
	// Theme is the name of the area that the story is mainly about.
	Theme string
	// Services lists the services that the steps so far create. All areas share the list, so that the actions
	// of one area meet the services of the others.
	Services []Service

	steps []story.Step
}

// Service is a service in a Draft.
type Service struct {
	Name   string
	Stack  string // "" for a service that belongs to no stack
	Volume string // the volume that holds its data; "" for a stateless service
	Job    bool
	Global bool
}

// Add adds a step that begins when the previous step has ended.
func (d *Draft) Add(action string, args story.Args) {
	d.steps = append(d.steps, story.Step{Action: action, Args: args})
}

// AddStep adds any step.
func (d *Draft) AddStep(step story.Step) { d.steps = append(d.steps, step) }

// Chance returns true with a probability.
func (d *Draft) Chance(probability float64) bool { return d.Float64() < probability }

// Between returns a duration in a range, rounded to a tenth of a second.
func (d *Draft) Between(least, most time.Duration) time.Duration {
	return (least + time.Duration(d.Int64N(int64(most-least)+1))).Round(100 * time.Millisecond)
}

// Host returns the name of one of the cluster's first hosts.
func (d *Draft) Host() string { return fmt.Sprint("h", 1+d.IntN(d.Managers+d.Workers)) }

// Service returns a random service among those that a filter accepts. A nil filter accepts all.
func (d *Draft) Service(accept func(Service) bool) (Service, bool) {
	found := slices.DeleteFunc(slices.Clone(d.Services), func(s Service) bool { return accept != nil && !accept(s) })
	if len(found) == 0 {
		return Service{}, false
	}
	return OneOf(d, found...), true
}

// Forget removes the services that a filter accepts from the draft's list.
func (d *Draft) Forget(accept func(Service) bool) { d.Services = slices.DeleteFunc(d.Services, accept) }

// OneOf returns one of the choices.
func OneOf[T any](d *Draft, choices ...T) T { return choices[d.IntN(len(choices))] }

// Generate returns the story of a seed. Half of the operator's actions come from the area that is the story's
// theme. If theme is "", the seed chooses it.
func Generate(seed uint64, theme string, areas []Area) (story.Story, error) {
	d := &Draft{Rand: rand.New(rand.NewPCG(seed, 0))}
	size := OneOf(d, [2]int{1, 0}, [2]int{1, 1}, [2]int{1, 2}, [2]int{1, 2}, [2]int{3, 0}, [2]int{3, 0}, [2]int{3, 1})
	d.Managers, d.Workers = size[0], size[1]
	d.Add(clusterAction, story.NewArgs("managers", d.Managers, "workers", d.Workers))
	used, err := d.chooseAreas(theme, areas)
	if err != nil {
		return story.Story{}, err
	}
	for _, area := range used {
		if area.Begin != nil {
			area.Begin(d)
		}
	}
	wanted := len(d.steps) + 8 + d.IntN(10)
	for tries := 0; len(d.steps) < wanted && tries < 1000; tries++ {
		area := weighted(d, used, func(a usedArea) int { return a.weight })
		action := weighted(d, area.Actions, func(a Action) int { return a.Weight })
		if args, ok := action.Draw(d); ok {
			overlaps := area.Name == FaultsArea && d.Chance(0.6) || d.Chance(0.25)
			d.AddStep(story.Step{Wait: d.pause(), Action: action.Name, Args: args, Background: overlaps})
		}
	}
	return story.Story{Seed: seed, Steps: d.steps}, nil
}

// usedArea is an area with the actions that one story may use.
type usedArea struct {
	Area
	weight int
}

// chooseAreas chooses the areas and actions of a story. Each story leaves out many of them, because a bug
// that needs a few actions several times is found sooner among few actions.
func (d *Draft) chooseAreas(theme string, areas []Area) ([]usedArea, error) {
	areas = slices.DeleteFunc(slices.Clone(areas), func(a Area) bool {
		return !slices.ContainsFunc(a.Actions, func(action Action) bool { return action.Weight > 0 })
	})
	if theme == "" {
		theme = OneOf(d, areas...).Name
	}
	if !slices.ContainsFunc(areas, func(a Area) bool { return a.Name == theme }) {
		return nil, fmt.Errorf("the theme %q is not the name of an area", theme)
	}
	d.Theme = theme
	var used []usedArea
	for _, area := range areas {
		weight := OneOf(d, 0, 0, 2, 3)
		switch area.Name {
		case theme:
			weight = 8
		case FaultsArea:
			weight = OneOf(d, 0, 2, 4, 6)
		}
		area.Actions = slices.DeleteFunc(slices.Clone(area.Actions), func(a Action) bool { return a.Weight == 0 || d.Chance(0.25) })
		if weight > 0 && len(area.Actions) > 0 {
			used = append(used, usedArea{area, weight})
		}
	}
	if len(used) == 0 {
		return d.chooseAreas(theme, areas)
	}
	return used, nil
}

// pause returns the time before a step. Most steps follow soon, so that they meet what the previous step has begun.
func (d *Draft) pause() time.Duration {
	return d.Between(0, OneOf(d, 0, time.Second, time.Second, 5*time.Second, 15*time.Second))
}

func weighted[T any](d *Draft, choices []T, weight func(T) int) T {
	total := 0
	for _, c := range choices {
		total += weight(c)
	}
	left := d.IntN(total)
	for _, c := range choices[:len(choices)-1] {
		if left -= weight(c); left < 0 {
			return c
		}
	}
	return choices[len(choices)-1]
}
