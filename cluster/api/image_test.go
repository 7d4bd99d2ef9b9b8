package api

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
)

// at returns the time at the given minute. The revisions in these tests are created at minute 10.
func at(minute int) time.Time { return time.Date(2026, 1, 1, 0, minute, 0, 0, time.UTC) }

func has(id string, created int, held ...string) NodeImage {
	return NodeImage{ID: id, Created: at(created), Platform: "linux/amd64", Held: held}
}

func TestNextImages(t *testing.T) {
	onARM := func(n NodeImage) NodeImage { n.Platform = "linux/arm64"; return n }
	for name, tt := range map[string]struct {
		had     []string
		found   []NodeImage
		want    []string
		rebuilt bool // older images are outdated
		changed bool
	}{
		"nobody was asked":                {had: []string{"a"}, want: []string{"a"}},
		"nothing was built":               {had: []string{"a"}, found: []NodeImage{has("a", 5), has("a", 5)}, want: []string{"a"}},
		"a node has none":                 {had: []string{"a"}, found: []NodeImage{has("a", 5), {}}, want: []string{"a"}},
		"rebuilt on the only node":        {had: []string{"a"}, found: []NodeImage{has("b", 20, "a")}, want: []string{"b"}, rebuilt: true, changed: true},
		"rebuilt and loaded everywhere":   {had: []string{"a"}, found: []NodeImage{has("b", 20, "a"), has("b", 20, "a")}, want: []string{"b"}, rebuilt: true, changed: true},
		"rebuilt on each node":            {had: []string{"a1", "a2"}, found: []NodeImage{has("b1", 20, "a1"), has("b2", 21, "a2")}, want: []string{"b2"}, rebuilt: true, changed: true},
		"rebuilt on one of two":           {had: []string{"a"}, found: []NodeImage{has("b", 20, "a"), has("a", 5)}, want: []string{"b"}, rebuilt: true, changed: true},
		"rebuilt without a date":          {had: []string{"a"}, found: []NodeImage{{ID: "b", Held: []string{"a"}}}, want: []string{"b"}, rebuilt: true, changed: true},
		"an older image got the name":     {had: []string{"b"}, found: []NodeImage{has("a", 5, "b")}, want: []string{"a"}, rebuilt: true, changed: true},
		"rebuilt for one platform":        {had: []string{"a", "arm"}, found: []NodeImage{has("b", 20, "a"), onARM(has("arm", 5))}, want: []string{"arm", "b"}, rebuilt: true, changed: true},
		"built on a node that had none":   {had: []string{"a"}, found: []NodeImage{has("a", 5), has("b", 20)}, want: []string{"b"}, rebuilt: true, changed: true},
		"built from the cache":            {had: []string{"b"}, found: []NodeImage{{ID: "a", Created: at(5), Tagged: at(20)}}, want: []string{"a"}, rebuilt: true, changed: true},
		"the name stayed with another":    {had: []string{"a"}, found: []NodeImage{has("a", 5), {ID: "own", Created: at(5), Held: []string{"a"}, Kept: true}}, want: []string{"a"}},
		"a node that joined had its own":  {had: []string{"a"}, found: []NodeImage{has("a", 5), has("own", 5)}, want: []string{"a"}},
		"of an older version, not built":  {found: []NodeImage{has("a", 5)}, want: []string{"a"}},
		"of an older version, then built": {found: []NodeImage{has("b", 20)}, want: []string{"b"}, rebuilt: true, changed: true},
	} {
		r := &Revision{Meta: Meta{CreatedAt: at(10)}, Images: ImageSet{IDs: tt.had}}
		want := ImageSet{IDs: tt.want, Built: tt.changed || len(tt.had) == 0}
		if tt.rebuilt {
			want.Since = r.CreatedAt
		}
		next, changed := r.NextImages(tt.found)
		if diff := cmp.Diff(want, next); diff != "" || changed != tt.changed {
			t.Errorf("%s: changed %v, and\n%s", name, changed, diff)
		}
		if stay := next.Covers(r.Images); stay == tt.rebuilt {
			t.Errorf("%s: tasks stay: %v", name, stay)
		}
		if _, again := (&Revision{Meta: Meta{CreatedAt: at(30)}, Images: next}).NextImages(tt.found); again {
			t.Errorf("%s: a second deployment changes something", name)
		}
	}
}

// TestPulledImage checks that an image that was pulled from a registry does not count as rebuilt, and that a
// node that cannot pull it runs the image that it already has.
func TestPulledImage(t *testing.T) {
	r := &Revision{Meta: Meta{CreatedAt: at(10)}, Images: ImageSet{IDs: []string{"a"}}}
	pulled := has("b", 20, "a")
	pulled.Registry = true
	next, rebuilt := r.NextImages([]NodeImage{pulled, has("a", 5)})
	if diff := cmp.Diff(ImageSet{IDs: []string{"a", "b"}}, next); diff != "" || rebuilt {
		t.Errorf("rebuilt %v, and\n%s", rebuilt, diff)
	}
}

func TestPickImage(t *testing.T) {
	r := &Revision{Meta: Meta{CreatedAt: at(10)}, Images: ImageSet{IDs: []string{"a", "a2"}}}
	built := &Revision{Meta: Meta{CreatedAt: at(10)}, Images: ImageSet{IDs: []string{"a"}, Built: true}}
	rebuilt := &Revision{Meta: Meta{CreatedAt: at(30)}, Images: ImageSet{IDs: []string{"b"}, Since: at(10)}}
	for name, tt := range map[string]struct {
		r    *Revision
		here NodeImage
		id   string
		fit  ImageFit
	}{
		"the same":                      {r, has("a", 5), "a", ImageFits},
		"built since":                   {r, has("b", 20, "a"), "a", ImageFits},
		"built since, the old one gone": {r, has("b", 20), "", ImageNewer},
		"pulled since":                  {r, NodeImage{ID: "c", Created: at(20), Registry: true}, "c", ImageFits},
		"a build that was never pushed": {r, NodeImage{ID: "c", Created: at(20), Registry: true, Held: []string{"a"}}, "a", ImageFits},
		"only the build is right":       {built, NodeImage{ID: "c", Created: at(5), Registry: true}, "", ImageOlder},
		"pushed since by someone else":  {built, NodeImage{ID: "c", Created: at(20), Registry: true}, "", ImageNewer},
		"the build itself, pulled":      {built, NodeImage{ID: "a", Created: at(5), Registry: true}, "a", ImageFits},
		"untagged":                      {r, NodeImage{Held: []string{"a2"}}, "a2", ImageFits},
		"none":                          {r, NodeImage{}, "", ImageFits},
		"its own, from before":          {r, has("own", 5), "own", ImageFits},
		"not rebuilt here":              {rebuilt, has("a", 5), "", ImageOlder},
		"nobody knew":                   {&Revision{}, has("a", 5), "a", ImageFits},
	} {
		if id, fit := tt.r.PickImage(tt.here); id != tt.id || fit != tt.fit {
			t.Errorf("%s: %q, %d", name, id, fit)
		}
	}
}

// TestFirstImages checks that an image name resolves to the same image on all nodes of a platform.
func TestFirstImages(t *testing.T) {
	arm := has("arm", 1)
	arm.Platform = "linux/arm64"
	cached := has("cached", 2)
	cached.Tagged = at(9)
	pulled := has("pulled", 3)
	pulled.Registry = true
	pulledBefore := has("before", 1)
	pulledBefore.Registry = true
	for name, tt := range map[string]struct {
		found []NodeImage
		want  []string
	}{
		"none":                 {[]NodeImage{{}, {}}, nil},
		"the newest":           {[]NodeImage{has("a", 5), has("b", 7), {}, has("c", 6)}, []string{"b"}},
		"the last to be named": {[]NodeImage{has("a", 5), cached, has("b", 7)}, []string{"cached"}},
		"one per platform":     {[]NodeImage{has("a", 5), arm, has("b", 7)}, []string{"arm", "b"}},
		"built since the pull": {[]NodeImage{has("a", 5), pulled}, []string{"a"}},
		"pulled since":         {[]NodeImage{has("a", 2), pulled, pulledBefore}, []string{"before", "pulled"}},
		"of the same time":     {[]NodeImage{has("b", 5), has("a", 5)}, []string{"a"}},
	} {
		got := FirstImages(tt.found)
		if !slices.Equal(got.IDs, tt.want) {
			t.Errorf("%s: %v, want %v", name, got.IDs, tt.want)
		}
		if built := len(tt.want) > 0 && name != "pulled since"; got.Built != built {
			t.Errorf("%s: built: %v", name, got.Built)
		}
	}
}

// TestKeepMountedImages covers a stack file that names a mounted image without the digest that the managers
// have added.
func TestKeepMountedImages(t *testing.T) {
	mounts := func(images ...string) *swarm.ContainerSpec {
		c := &swarm.ContainerSpec{Image: "web", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data"}}}
		for _, image := range images {
			c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeImage, Source: image})
		}
		return c
	}
	const had = "acme/tool:1@sha256:a"
	for _, tt := range []struct{ next, want []string }{
		{[]string{"acme/tool:1"}, []string{had}},
		{[]string{"acme/tool:12", "acme/tool:1", had}, []string{"acme/tool:12", had, had}},
		{[]string{"acme/tool:1@sha256:b"}, []string{"acme/tool:1@sha256:b"}},
		{nil, nil},
	} {
		next := mounts(tt.next...)
		got := KeepMountedImages(next, mounts(had))
		if !slices.Equal(MountedImages(got), tt.want) || got.Mounts[0].Source != "data" {
			t.Errorf("%s: %+v, want %s", tt.next, got.Mounts, tt.want)
		}
		if !slices.Equal(MountedImages(next), tt.next) {
			t.Errorf("the argument was changed: %+v", next.Mounts)
		}
	}
}
