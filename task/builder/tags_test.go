package builder

import (
	"maps"
	"strings"
	"testing"
	"time"
)

func TestTagNeverMoves(t *testing.T) {
	r := newRig(t, map[string]string{"a": "one"})
	r.tag = "0123456789ab"
	_, first := r.build("shop")
	if _, again := r.build("shop"); first.ID == "" || again != first {
		t.Fatalf("a repeated request got %+v, the first one %+v", again, first)
	}
	images := maps.Clone(r.images)
	refused := func() {
		t.Helper()
		if _, result := r.build("shop"); !strings.Contains(result.Error, "belongs to another build") || result.Retry || !maps.Equal(r.images, images) {
			t.Errorf("got %+v, and the images %v", result, r.images)
		}
	}
	r.write("a", "two")
	refused()
	r.tags.byName = nil // forget the tag owners, as after a daemon restart or for an image received from another node
	refused()
}

func TestTagOfRunningBuildIsTaken(t *testing.T) {
	var tags tagOwners
	now, first, second := time.Now(), fingerprint{1}, fingerprint{2}
	if !tags.claim("web", first, false, now) || tags.claim("web", second, false, now) {
		t.Error("only the first request may build")
	}
	if tags.claim("web", first, true, now.Add(2*tagOwnerTTL)) || len(tags.byName) > 0 {
		t.Errorf("an old name must be forgotten, and stay taken: %v", tags.byName)
	}
}
