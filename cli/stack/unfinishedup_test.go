package stack

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestUnfinishedUpCountsAsAStackOfItsFolder(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	staging := projectClaim{stack: "staging", origin: api.Origin{Dir: "/src/shop"}}
	blog := projectClaim{origin: api.Origin{Dir: "/src/blog"}}
	unmark := staging.markUnfinished()
	now := time.Now()
	got := []string{
		staging.otherUnfinished("shop", now),
		staging.otherUnfinished("staging", now),
		staging.otherUnfinished("shop", now.Add(2*unfinishedUpTTL)),
		blog.otherUnfinished("blog", now),
	}
	unmark()
	got = append(got, staging.otherUnfinished("shop", now))
	if diff := cmp.Diff([]string{"staging", "", "", "", ""}, got); diff != "" {
		t.Errorf("other stacks (-want +got):\n%s", diff)
	}
}
