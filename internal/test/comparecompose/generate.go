package comparecompose

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// actionsPerSequence is the number of actions between the first "up" and the final "down". Some have several steps.
const actionsPerSequence = 4

// generator writes a sequence. It does not predict results, because Docker Compose is the judge.
type generator struct {
	random   *rand.Rand
	sequence sequence
	project  project
	// next collects the parts of the next step.
	next step
	// written has the files as of the last step.
	written map[string]string
	// movingImage is the image that the project's own tag names, if the project has such a tag.
	movingImage string
	// deployed says that the last command that changed anything was an "up" of the whole project.
	deployed bool
}

// generate returns the sequence of a seed.
func generate(seed int) sequence {
	g := &generator{
		random:   rand.New(rand.NewPCG(uint64(seed), 0)),
		sequence: sequence{Seed: seed, Project: fmt.Sprintf("seed%d", seed)},
	}
	g.newProject()
	second := []string{"compose", "-f", "neighbor.yaml", "-p", g.project.name + "-second"}
	if g.project.external != "" {
		if g.chance(30) {
			g.compose("up", nil, "-d") // The network does not exist yet.
		}
		g.emit("network", "create", g.project.external)
		g.emit(slices.Concat(second, []string{"up", "-d"})...)
	}
	if g.chance(12) {
		pick(g, g.runOneOff, g.query, g.mistakeInFile, g.mistakeInCommand)()
	}
	g.up()
	for range actionsPerSequence {
		g.act()
	}
	g.emit("compose", "--profile", "tools", "down", "-v", "--remove-orphans")
	if g.project.external != "" {
		g.emit(slices.Concat(second, []string{"down"})...)
		g.emit("network", "rm", g.project.external)
	}
	return g.sequence
}

// act adds one of the things that users do with a project.
func (g *generator) act() {
	switch n := g.random.IntN(100); {
	case g.movingImage != "" && g.chance(30):
		g.newImage()
	case n < 30:
		g.edit()
		g.upWithOptions()
	case n < 35:
		g.upWithOptions()
	case n < 39:
		g.edit()
		g.compose("restart", g.someTargets()) // This does not apply the edit.
		g.deployed = false
	case n < 51:
		g.stopAndStart()
	case n < 58:
		g.downAndUp()
	case n < 63:
		g.scale()
	case n < 69:
		g.runOneOff()
	case n < 76:
		g.execOrCopy()
	case n < 85:
		g.query()
	case n < 90:
		g.mistakeInFile()
	case n < 95:
		g.mistakeInCommand()
	default:
		g.brokenRelease()
	}
}

func (g *generator) chance(percent int) bool { return g.random.IntN(100) < percent }

func pick[T any](g *generator, choices ...T) T { return choices[g.random.IntN(len(choices))] }

// optional returns the arguments with the given probability.
func (g *generator) optional(percent int, args ...string) []string {
	if g.chance(percent) {
		return args
	}
	return nil
}

func (g *generator) addNames(names ...string) {
	for _, name := range names {
		if !slices.Contains(g.sequence.Names, name) {
			g.sequence.Names = append(g.sequence.Names, name)
		}
	}
}

// someServer returns a service that keeps running and needs no profile.
func (g *generator) someServer() *service {
	for {
		s := &g.project.services[g.random.IntN(len(g.project.services))]
		if s.name != migrate && s.profile == "" {
			return s
		}
	}
}

// someTargets returns one service, or none for a command on the whole project.
func (g *generator) someTargets() []string { return g.optional(65, g.someServer().name) }

// compose adds a step with a command of Compose.
func (g *generator) compose(verb string, targets []string, flags ...string) {
	g.next.verb, g.next.targets = verb, targets
	g.emit(slices.Concat([]string{"compose", verb}, flags, targets)...)
}

// emit adds a step that writes the files that have changed, and runs a command.
func (g *generator) emit(args ...string) {
	files := g.project.files()
	g.next.Files = map[string]string{}
	for path, content := range files {
		if old, exists := g.written[path]; !exists || old != content {
			g.next.Files[path] = content
		}
	}
	g.next.Args, g.next.project = args, g.project.clone()
	g.sequence.Steps = append(g.sequence.Steps, g.next)
	g.next, g.written = step{}, files
}

// unique returns a text that no earlier step has used.
func (g *generator) unique() string { return fmt.Sprintf("edit %d", len(g.sequence.Steps)+1) }
