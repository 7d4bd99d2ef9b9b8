package crashes

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/crashes/points"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// itemSeparator separates the items in the text of a part of the end state.
	itemSeparator = " | "
	// catchUpTime is how much later than without a crash the cluster may complete its background work.
	catchUpTime = time.Minute
)

// endState describes the cluster in parts. It has no IDs, no times, and no choices that the scheduler makes at random.
func (a *area) endState(r *play.Run) map[string]string {
	view := r.State()
	a.mu.Lock()
	before, records, hasRepeatedMove := a.before, a.records, a.hasRepeatedMove
	jobRuns := maps.Clone(a.jobRuns)
	a.mu.Unlock()
	state := map[string]string{}
	for part, items := range map[string][]string{
		"specs":      describeSpecs(view),
		"updates":    describeUpdates(view),
		"tasks":      describeTasks(view),
		"containers": describeContainers(r, view),
		"job-runs":   describeJobRuns(jobRuns),
		"objects":    describeObjects(view),
		"releases":   describeReleases(r, view),
		"volumes":    describeVolumes(view),
		"disks":      describeDisks(r, records, hasRepeatedMove),
		"nodes":      describeNodes(view),
		"ca":         describeCA(before, view),
	} {
		slices.Sort(items)
		state[part] = strings.Join(items, itemSeparator)
	}
	return state
}

func (a *area) expect(_ *play.Run, args story.Args) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.expected[args.Get("part")] = args.Get("is")
}

// checkEndState records the end state, and compares it with the parts that the story expects.
func (a *area) checkEndState(r *play.Run) {
	if !a.hasOperation() {
		return
	}
	var state map[string]string
	var problems []string
	world.Until(catchUpTime, func() bool {
		state = a.endState(r)
		problems = differences(a.expected, state) // All steps have ended, so nothing changes a.expected.
		return len(problems) == 0
	})
	for _, part := range slices.Sorted(maps.Keys(state)) {
		r.Tracef("end state: %s: %s", part, state[part])
		r.SetValue(points.EndStatePrefix+part, state[part])
	}
	if len(problems) > 0 {
		r.Violationf(checker, "the end state is not the same as without a crash: %s", strings.Join(problems, "\n"))
	}
}

// differences describes each expected part that a state does not have exactly.
func differences(expected, state map[string]string) (problems []string) {
	for _, part := range slices.Sorted(maps.Keys(expected)) {
		text, exists := state[part]
		if !exists {
			problems = append(problems, "the story expects the unknown part "+part)
		} else if text != expected[part] {
			problems = append(problems, part+": has ["+without(text, expected[part])+"], want ["+without(expected[part], text)+"]")
		}
	}
	return problems
}

// without returns the items of a text that another text does not have, or does not have as often.
func without(text, other string) string {
	items := strings.Split(text, itemSeparator)
	for item := range strings.SplitSeq(other, itemSeparator) {
		if i := slices.Index(items, item); i >= 0 {
			items = slices.Delete(items, i, i+1)
		}
	}
	return strings.Join(items, itemSeparator)
}
