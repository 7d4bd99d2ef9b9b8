package backups

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func second(n int) time.Time { return time.Date(2027, 1, 5, 14, 0, n, 0, time.UTC) }

// gapOf returns a gap of a stack with one volume of the same name. It is open if to is 0.
func gapOf(stack string, from, to int, why string) api.TimelineGap {
	g := api.TimelineGap{Volumes: []string{stack}, Stacks: []string{stack}, From: second(from), Why: why}
	if to > 0 {
		g.To = second(to)
	}
	return g
}

func TestNextGaps(t *testing.T) {
	type gaps = []api.TimelineGap
	firstCopy := func(g api.TimelineGap) api.TimelineGap {
		g.IsFirstCopy = true
		return g
	}
	open, ended := gapOf("shop", 20, 0, "down"), gapOf("shop", 1, 5, "full")
	for name, c := range map[string]struct {
		before gaps
		app    appCoverage
		want   gaps
	}{
		"in time":          {gaps{ended}, appCoverage{uncoveredFrom: second(55), hasChanged: true}, gaps{ended}},
		"late but idle":    {nil, appCoverage{uncoveredFrom: second(40)}, nil},
		"late":             {nil, appCoverage{uncoveredFrom: second(40), hasChanged: true}, gaps{gapOf("shop", 40, 50, whyLate)}},
		"opens":            {gaps{ended}, appCoverage{uncoveredFrom: second(20), isBehind: true, why: "down"}, gaps{ended, open}},
		"lasts":            {gaps{open}, appCoverage{uncoveredFrom: second(40), isBehind: true}, gaps{open}},
		"gets a cause":     {gaps{gapOf("shop", 20, 0, whyLate)}, appCoverage{uncoveredFrom: second(20), isBehind: true, why: "down"}, gaps{open}},
		"closes":           {gaps{open}, appCoverage{uncoveredFrom: second(55)}, gaps{gapOf("shop", 20, 50, "down")}},
		"stack is removed": {gaps{gapOf("blog", 20, 0, "down")}, appCoverage{uncoveredFrom: second(55)}, gaps{gapOf("blog", 20, 50, "down")}},
		"first copy ends":  {gaps{firstCopy(open)}, appCoverage{uncoveredFrom: second(55)}, gaps{firstCopy(gapOf("shop", 20, 50, "down"))}},
		"first copy fails": {gaps{firstCopy(open)}, appCoverage{uncoveredFrom: second(20), isBehind: true, why: "down"}, gaps{open}},
	} {
		c.app.volumes, c.app.stacks = []string{"shop"}, []string{"shop"}
		if diff := cmp.Diff(c.want, nextGaps(c.before, []appCoverage{c.app}, second(50)), cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestLimitGapsForgetsNoGap(t *testing.T) {
	all := []api.TimelineGap{gapOf("lost", 0, 0, "down")}
	for i := range maxGaps + 5 {
		all = append(all, gapOf([]string{"shop", "blog"}[i%2], 10*i+1, 10*i+5, "down"))
	}
	withState := slices.Clone(all)
	withState[2].Volumes, withState[2].Stacks = nil, nil
	for _, before := range [][]api.TimelineGap{all, withState} {
		limited := limitGaps(slices.Clone(before))
		if len(limited) != maxGaps+1 || !cmp.Equal(limited[0], before[0]) {
			t.Errorf("%d gaps remain, and the open one is %+v", len(limited), limited[0])
		}
		for _, stack := range []string{"shop", "blog", "other"} {
			for n := range 100 {
				isRefused := func(g api.TimelineGap) bool { return g.Contains(second(n)) && g.AffectsStack(stack) }
				if slices.ContainsFunc(before, isRefused) && !slices.ContainsFunc(limited, isRefused) {
					t.Errorf("the gap of stack %s at second %d is forgotten", stack, n)
				}
			}
		}
	}
}

func TestTimelineForStacksNamesNoOtherStack(t *testing.T) {
	shared := api.TimelineGap{Volumes: []string{"blog_files"}, Stacks: []string{"blog", "shop"}, From: second(3), Why: "blog_files is lost"}
	deployments := []api.TimelineDeployment{{Stack: "blog"}, {Stack: "shop"}}
	all := api.Timeline{Since: second(0), Until: second(9), Span: time.Hour, Deployments: deployments}
	want := all
	all.Gaps = []api.TimelineGap{gapOf("blog", 1, 2, "down"), {From: second(2), Why: "the image of blog is lost"}, shared}
	want.Gaps = []api.TimelineGap{{From: second(2), Why: hiddenCause}, gapOf("shop", 3, 0, hiddenCause)}
	want.Deployments = deployments[1:]
	if diff := cmp.Diff(want, timelineForStacks(all, func(stack string) bool { return stack == "shop" })); diff != "" {
		t.Error(diff)
	}
}
