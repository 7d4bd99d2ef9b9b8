package stack

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestTimelineHasOneRowForEachCommand(t *testing.T) {
	const newImage = ": image shoal.internal/shop/web:0123456789ab -> shoal.internal/shop/web:ba9876543210"
	both := []string{"web" + newImage, "worker" + newImage}
	history := []api.Release{
		{ID: "a", Result: api.ReleaseSucceeded, Changes: []string{"+web", "+worker"}},
		{ID: "b", Result: api.ReleaseSucceeded, Source: "staging release 4", Changes: both},
		{ID: "c", Result: api.ReleaseFailed, Changes: both, Problem: "task shop_worker.1 failed: exit 1; skipped: shop_web"},
		{Reverts: "c", SameAs: 2, Result: api.ReleaseRolledBack, RollbackTo: 2, Changes: both},
		{ID: "d", SameAs: 2, Result: api.ReleaseRolledBack, Changes: []string{"web (rolled back): command"}, Problem: "unhealthy"},
		{ID: "e", Result: api.ReleaseCanceled, Changes: both},
		{Reverts: "e", SameAs: 2, Result: api.ReleaseRolledBack, RollbackTo: 5, Changes: both},
		{ID: "f", Result: api.ReleaseFailed, Changes: both, Problem: "paused"},
		{ID: "g", Result: api.ReleaseFailed, Changes: both, Problem: "exit 1"},
		{Reverts: "g", SameAs: 8, Result: api.ReleaseRolledBack, RollbackTo: 8, Changes: both},
		{ID: "h", Result: api.ReleaseFailed, Changes: both, Problem: "exit 1"},
		{Reverts: "h", Result: api.ReleaseFailed, RollbackTo: 10, Changes: both},
		{ID: "i", Result: api.ReleaseSucceeded, RollbackTo: 1, Changes: both},
	}
	for i := range history {
		history[i].Number = uint64(i + 1)
	}
	slices.Reverse(history)
	var got []string
	for _, row := range timelineTable("shop", history, nil).Rows {
		got = append(got, fmt.Sprint(row["Release"], " ", row["Story"]))
	}
	want := []string{
		"13 (now) rolled back to release 1: web, worker (image)",
		"11-12 failed, and its rollback did not succeed: exit 1",
		"9-10 failed, back to the state after the failed release 8: exit 1",
		"8 failed: paused",
		"6-7 canceled, back to release 2: web, worker (image)",
		"5 failed, back to release 2: unhealthy",
		"3-4 failed, back to release 2: task worker.1 failed: exit 1",
		"2 deployed from staging release 4: web, worker (image)",
		"1 deployed: +web, +worker",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
}

func TestTimelineListsAPointWithTheDeploymentThatItPrecedes(t *testing.T) {
	history := []api.Release{
		{Number: 6, Result: api.ReleaseSucceeded},
		{Number: 5, Type: api.ReleaseOfOneOff, Result: api.ReleaseSucceeded},
		{Number: 4, Reverts: "c", SameAs: 2, Result: api.ReleaseRolledBack, RollbackTo: 2},
		{Number: 3, ID: "c", Result: api.ReleaseFailed},
		{Number: 2, Result: api.ReleaseSucceeded},
	}
	points := []api.PointStatus{{Release: 6, Bytes: 3000}, {Release: 4, Bytes: 2000}, {Release: 2, Bytes: 1000}}
	var got []string
	for _, row := range timelineTable("shop", history, points).Rows {
		got = append(got, fmt.Sprint(row["Release"], ": ", row["Data"]))
	}
	want := []string{"6 (now): 2kB (--to 4), 3kB (--to 6)", "5: ", "3-4: 1kB (--to 2)", "2: "}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
}
