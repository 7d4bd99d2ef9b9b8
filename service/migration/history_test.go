package migration

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

func TestReleasesGetTypesAndStandings(t *testing.T) {
	const ok, undone = api.ReleaseSucceeded, api.ReleaseRolledBack
	image := []string{"web: image web:1 -> web:2"}
	s := store.New()
	var want []string
	for i, c := range []struct {
		old  api.Release
		want string
	}{
		{api.Release{Result: ok, Changes: []string{"+web"}}, "files: runs 1, good 1, undo 0"},
		{api.Release{ID: "a", Result: api.ReleaseFailed, Changes: image}, "files: runs 2, good 1, undo 1"},
		{api.Release{ID: "a-revert", Result: undone, RollbackTo: 1, Changes: image}, "files: runs 1, good 1, undo 1"},
		{api.Release{Result: undone, Changes: []string{"web (rolled back): command", "variables: A"}}, "files: runs 1, good 1, undo 1"},
		{api.Release{Result: ok, RollbackTo: 1, Changes: []string{"data of release 1"}}, "rollback: runs 5, good 5, undo 0"},
		{api.Release{Result: ok, Outside: true, Source: "webhook", Changes: image}, "images: runs 6, good 6, undo 5"},
		{api.Release{Result: ok, Outside: true, Changes: []string{"web: replicas 1 -> 2"}}, "scaling: runs 7, good 7, undo 5"},
		{api.Release{Result: ok, Source: api.SourceOneOff, Changes: image}, "one-off: runs 8, good 7, undo 5"},
		{api.Release{Result: ok, Outside: true, Changes: image}, "outside: runs 9, good 9, undo 7"},
		{api.Release{Result: ok, Source: "backup 20270101", Changes: image}, "restore: runs 10, good 10, undo 9"},
		{api.Release{Result: api.ReleaseDeploying}, "files: runs 11, good 10, undo 9"},
	} {
		c.old.Number = uint64(i + 1)
		put(t, s, &api.StoredRelease{Meta: api.Meta{ID: api.NewID()}, Stack: "shop", Release: c.old})
		want = append(want, c.want)
	}
	must(t, Prepare(t.Context(), s))
	var got []string
	for _, r := range releases.Of(s.View(), "shop") {
		got = append(got, fmt.Sprintf("%s: runs %d, good %d, undo %d", r.Type, r.Running(), r.Standing.Good, r.Standing.Undo))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("releases (-want +got):\n%s", diff)
	}
}

func TestStackRecordGetsOrderAndAttempt(t *testing.T) {
	s, origin := store.New(), api.Origin{Dir: "/srv/shop"}
	put(t, s, &api.StoredStack{Meta: api.Meta{ID: "stack"}, Stack: "shop", Origin: origin})
	put(t, s, &api.DeploymentOrder{Meta: api.Meta{ID: "order"}, Stack: "shop", Last: 7, Winner: 5, Canceled: 6})
	for i, result := range []api.ReleaseResult{api.ReleaseSucceeded, api.ReleaseUnfinished, api.ReleaseDeploying} {
		r := api.Release{ID: fmt.Sprint("d", i+1), Number: uint64(i + 1), Result: result, Changes: []string{"web: command"}}
		put(t, s, &api.StoredRelease{Meta: api.Meta{ID: api.NewID()}, Stack: "shop", Release: r, RefusedSince: i == 1})
	}
	must(t, Prepare(t.Context(), s))
	got := releases.Stack(s.View(), "shop")
	want := api.StoredStack{Meta: got.Meta, Stack: "shop", Origin: origin, Last: 7, Winner: 5, Canceled: 6, Attempt: 1}
	if *got != want {
		t.Errorf("got %+v, want %+v", *got, want)
	}
	if target, _ := releases.RevertTarget(s.View(), "shop", "d3"); target != 1 {
		t.Errorf("the deployment in progress would return to release %d", target)
	}
	must(t, deleteOrders(t.Context(), control.New(control.Config{Store: s, Log: zap.NewNop()})))
	if n := s.View().DeploymentOrders.Len(); n != 0 {
		t.Errorf("%d orders are left", n)
	}
}
