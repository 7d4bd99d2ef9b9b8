package moments

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
)

var (
	original = backuprules.History{ClusterID: "cluster"}
	restored = backuprules.History{ClusterID: "cluster", RestoredAt: []time.Time{second(35)}}
)

// records is a target. The zero value stands for a damaged record.
type records map[string]Moment

func (r records) MomentIDs(context.Context) ([]string, error) {
	return slices.Collect(maps.Keys(r)), nil
}

func (r records) ReadMoment(_ context.Context, id string) (Moment, error) {
	if r[id].At.IsZero() {
		return Moment{}, ErrUnreadable
	}
	return r[id], nil
}

// add stores a timeline with moments at some seconds.
func (r records) add(h backuprules.History, gaps []api.TimelineGap, seconds ...int) records {
	var last Moment
	for _, n := range seconds {
		last = Moment{At: second(n), History: h, Timeline: api.Timeline{Span: 100 * time.Second, Gaps: gaps}}.Follow(last)
		r[last.ID()] = last
	}
	return r
}

func id(n int) string { return idOf(second(n), original.Name()) }

func (r records) open(t *testing.T) *Index {
	t.Helper()
	x, err := Open(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// newest stands for a query without a time.
const newest = -1

// requireFinds compares what the stack shop gets for some seconds: "second N", "nothing", or a part of an error.
func requireFinds(t *testing.T, x *Index, h backuprules.History, wanted map[int]string) {
	t.Helper()
	for n, want := range wanted {
		q := Query{History: h, Affects: func(g api.TimelineGap) bool { return g.AffectsStack("shop") }}
		if n != newest {
			q.At = second(n)
		}
		m, isFound, err := x.Find(t.Context(), q)
		got := "nothing"
		if isFound {
			got = fmt.Sprint("second ", m.At.Sub(second(0)).Seconds())
		}
		if err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("second %d: got %s and the error %v, want %q", n, got, err, want)
		}
	}
}

func TestFindNeverReturnsALaterMoment(t *testing.T) {
	x := records{}.add(original, nil, 10, 20, 60).open(t)
	requireFinds(t, x, original, map[int]string{9: "nothing", 10: "second 10", 19: "second 10", 59: "second 20", 500: "second 60", newest: "second 60"})
}

func TestFindKeepsTheMomentBeforeTheSpan(t *testing.T) {
	x := records{}.add(original, nil, 10, 20, 30, 125).open(t)
	requireFinds(t, x, original, map[int]string{24: "nothing", 25: "second 20"})
	if got := x.Expired(original.Name()); !slices.Equal(got, []string{id(10)}) {
		t.Errorf("the expired moments are %q, want only %s", got, id(10))
	}
}

func TestFindRefusesGapsOfItsStack(t *testing.T) {
	gaps := []api.TimelineGap{
		{Volumes: []string{"blog_db"}, Stacks: []string{"blog"}, From: second(10), To: second(20)},
		{Volumes: []string{"shop_db"}, Stacks: []string{"shop"}, From: second(25), To: second(30), Why: "node is down"},
		{From: second(45), Why: "target is full"},
	}
	requireFinds(t, records{}.add(original, gaps, 10, 20, 30, 50).open(t), original, map[int]string{
		15: "second 10", 24: "second 20", 25: "node is down", 30: "second 30", 500: "target is full", newest: "second 50",
	})
}

func TestFindFollowsHistories(t *testing.T) {
	x := records{}.add(original, nil, 10, 30, 40, 70).add(restored, nil, 50, 60).open(t)
	requireFinds(t, x, original, map[int]string{55: "second 40", newest: "second 70"})
	requireFinds(t, x, restored, map[int]string{20: "second 10", 45: "second 30", 55: "second 50", 80: "second 60", newest: "second 60"})

	x = records{}.add(original, nil, 10, 30, 40).open(t)
	requireFinds(t, x, restored, map[int]string{newest: "second 30"})
}

func TestFindDoesNotReplaceLostMoments(t *testing.T) {
	const unreadable = "damaged or missing"
	for name, c := range map[string]struct {
		missing, damaged []int
		want             map[int]string
	}{
		"missing":             {missing: []int{30}, want: map[int]string{20: "second 20", 35: whyMissing, 40: "second 40"}},
		"first missing":       {missing: []int{10}, want: map[int]string{15: whyMissing, 20: "second 20"}},
		"damaged":             {damaged: []int{30}, want: map[int]string{25: "second 20", 35: "the ID " + id(20), 40: "second 40"}},
		"newest damaged":      {damaged: []int{50}, want: map[int]string{45: "second 40", 55: unreadable, newest: unreadable}},
		"missing and damaged": {missing: []int{30}, damaged: []int{40}, want: map[int]string{35: whyDamaged}},
		"all damaged":         {damaged: []int{10, 20, 30, 40, 50}, want: map[int]string{5: "nothing", 25: unreadable, newest: unreadable}},
		"newest missing":      {missing: []int{50}, want: map[int]string{40: "second 40", 55: unreadable, newest: unreadable}},
		"all missing":         {missing: []int{10, 20, 30, 40, 50}, want: map[int]string{5: "nothing", 25: unreadable, newest: unreadable}},
	} {
		t.Run(name, func(t *testing.T) {
			r := records{}.add(original, nil, 10, 20, 30, 40, 50)
			known := r[id(50)].Timeline
			for _, n := range c.missing {
				delete(r, id(n))
			}
			for _, n := range c.damaged {
				r[id(n)] = Moment{}
			}
			x := r.open(t)
			if slices.Contains(c.missing, 50) { // Only the cluster can know that.
				x.Expect(original, known)
			}
			requireFinds(t, x, original, c.want)
		})
	}
}

func TestFindRefusesAGapThatOnlyTheClusterKnows(t *testing.T) {
	x := records{}.add(original, nil, 10, 20).open(t)
	gaps := []api.TimelineGap{{From: second(35), Why: "target is full"}}
	x.Expect(original, api.Timeline{Until: second(20), Gaps: gaps})
	requireFinds(t, x, original, map[int]string{30: "second 20", 40: "target is full"})

	x = records{}.add(original, nil, 10, 20, 50).open(t)
	x.Expect(original, api.Timeline{Until: second(20), Gaps: gaps}) // The status is older than the target.
	requireFinds(t, x, original, map[int]string{55: "second 50"})
}

func TestFindSkipsAMomentThatTheTimelineDoesNotContinue(t *testing.T) {
	x := records{}.add(original, nil, 10, 20).add(original, nil, 10, 24).open(t)
	requireFinds(t, x, original, map[int]string{22: "second 10", 24: "second 24"})
}
