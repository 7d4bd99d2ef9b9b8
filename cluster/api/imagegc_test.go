package api

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

func TestImageNeeds(t *testing.T) {
	d := func(c string) string { return "sha256:" + strings.Repeat(c, 64) }
	revision := func(image string) *Revision {
		r := &Revision{}
		r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
		return r
	}
	pulled := LocalImage{ID: d("1"), Tags: []string{"web:v1"}, Digests: []string{"web@" + d("a")}}
	for name, c := range map[string]struct {
		of   *Revision
		want bool
	}{
		"tag":                     {revision("web:v1"), true},
		"full name":               {revision("docker.io/library/web:v1"), true},
		"another tag":             {revision("web:v2"), false},
		"no tag means latest":     {revision("web"), false},
		"another registry":        {revision("registry.example/web:v1"), false},
		"digest":                  {revision("web@" + d("a")), true},
		"digest with another tag": {revision("web:v7@" + d("a")), true},
		"digest elsewhere":        {revision("registry.example/web@" + d("a")), true},
		// The engine ignores the tag if the reference also has a digest.
		"tag with another digest": {revision("web:v1@" + d("b")), false},
		"ID":                      {revision(d("1")), true},
		"first digits of the ID":  {revision("111111111111"), true},
		"other digits":            {revision("222222222222"), false},
		"image of the revision":   {&Revision{Images: ImageSet{IDs: []string{d("1")}}}, true},
		"no container":            {&Revision{}, false},
		"mounted": {func() *Revision {
			r := revision("other:v1")
			r.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeImage, Source: "web:v1"}, {Type: mount.TypeVolume, Source: "web:v2"}}
			return r
		}(), true},
		"invalid": {revision("WEB:v1"), false},
	} {
		var n ImageNeeds
		n.Add(revision("unrelated:v1"))
		n.Add(c.of)
		if got := n.Has(pulled); got != c.want {
			t.Errorf("%s: needed = %t, want %t", name, got, c.want)
		}
	}
}

func TestParseImageGC(t *testing.T) {
	for v, want := range map[string]int{"": 0, "80%": 80, "1%": 1, "99%": 99} {
		if got, err := ParseImageGC(v); got != want || err != nil {
			t.Errorf("%q is %d (%v), want %d", v, got, err, want)
		}
	}
	for _, v := range []string{"80", "0%", "100%", "-5%", "79.5%", "%", "off", "a%"} {
		if _, err := ParseImageGC(v); err == nil || !strings.Contains(err.Error(), v) {
			t.Errorf("%q: error is %v", v, err)
		}
	}
}

func TestParseBandwidth(t *testing.T) {
	for text, want := range map[string]uint64{"": 0, "0": 0, "50MB/s": 50 << 20, "1g": 1 << 30, "100kB/s": 100 << 10} {
		if got, err := ParseBandwidth(text); err != nil || got != want {
			t.Errorf("%q is %d, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"5": `"5" has no unit: write 5MB/s`, "5/s": "write 5MB/s", "5kB/s": "at least 100kB/s", "-1MB/s": "not a valid bandwidth", "fast": "not a valid bandwidth",
	} {
		if _, err := ParseBandwidth(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
