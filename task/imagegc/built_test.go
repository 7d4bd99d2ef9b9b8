package imagegc

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestBuiltImagesGoFromAnEmptyDisk(t *testing.T) {
	const repo = api.BuildRegistry + "/shop/web:"
	r := newRig(t)
	r.state.ImageGC = 0
	r.present = []Image{
		{LocalImage: local("a", repo+"old")},
		{LocalImage: local("b", repo+"rollback")},
		{LocalImage: local("c", repo+"running"), InUse: true},
		{LocalImage: local("d", repo+"named", "mine:1")},
		{LocalImage: local("e", repo+"again")},
		{LocalImage: local("f", "mine:2")},
	}
	r.needed = []string{repo + "rollback"}
	begin := time.Now()
	r.checkDisk(t.Context(), begin)
	r.present[4].Tags = append(r.present[4].Tags, repo+"new") // a build has just tagged the image again
	r.checkDisk(t.Context(), begin.Add(builtGrace/2))
	r.err = errors.New("no leader")
	if r.checkDisk(t.Context(), begin.Add(builtGrace)); len(r.removed) > 0 {
		t.Fatalf("removed too early, or without managers: %v", r.removed)
	}
	r.err = nil
	if r.checkDisk(t.Context(), begin.Add(builtGrace+updateEvery)); !slices.Equal(r.removed, []string{repo + "old"}) {
		t.Errorf("removed %v", r.removed)
	}
}

func TestMeteredNodeAsksOnceADay(t *testing.T) {
	const name = api.BuildRegistry + "/shop/web:rollback"
	r := newRig(t)
	r.state.ImageGC, r.state.Node = 0, &api.Node{}
	r.state.Node.Spec.Labels = map[string]string{api.MeteredLabel: "true"}
	r.present, r.needed = []Image{{LocalImage: local("a", name)}}, []string{name}
	begin := time.Now()
	for d := time.Duration(0); d < builtGrace+48*time.Hour; d += updateEvery {
		r.checkDisk(t.Context(), begin.Add(d))
	}
	if r.asked != 2 {
		t.Errorf("the leader was asked %d times in two days", r.asked)
	}
}
