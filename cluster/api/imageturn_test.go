package api

import (
	"fmt"
	"testing"
)

// TestImageProof checks that an image's digest corresponds to exactly one image ID on each kind of engine.
func TestImageProof(t *testing.T) {
	const id, other = "sha256:1", "sha256:2"
	manifest := fmt.Sprintf(`{"config":{"digest":%q},"layers":[]}`, id)
	index := fmt.Sprintf(`{"manifests":[{"digest":%q,"platform":{"os":"linux","architecture":"amd64"}}]}`, sha256Of(manifest))
	both := fmt.Sprintf(`{"manifests":[],"config":{"digest":%q}}`, id)
	forged := fmt.Sprintf(`{"config":{"digest":%q},"layers":[]}`, other)
	one, many := "web:v1@"+sha256Of(manifest), "web:v1@"+sha256Of(index)
	docker, containerd := ImageKind("linux/amd64", false), ImageKind("linux/amd64", true)
	for name, test := range map[string]struct {
		proof           ImageProof
		image, id, kind string
		want            bool
	}{
		"a manifest":                      {ImageProof{Manifest: manifest}, one, id, docker, true},
		"an index":                        {ImageProof{index, manifest}, many, id, docker, true},
		"a manifest in containerd":        {ImageProof{Manifest: manifest}, one, sha256Of(manifest), containerd, true},
		"an index in containerd":          {ImageProof{index, manifest}, many, sha256Of(index), containerd, true},
		"an index's image in containerd":  {ImageProof{index, manifest}, many, sha256Of(manifest), containerd, true},
		"another image":                   {ImageProof{Manifest: manifest}, one, other, docker, false},
		"another image in containerd":     {ImageProof{Manifest: manifest}, one, other, containerd, false},
		"another manifest":                {ImageProof{Manifest: forged}, one, other, docker, false},
		"a manifest that is not in it":    {ImageProof{index, forged}, many, other, docker, false},
		"another index":                   {ImageProof{index, manifest}, one, id, docker, false},
		"another platform":                {ImageProof{index, manifest}, many, id, ImageKind("linux/arm64", false), false},
		"a manifest as ID of its config":  {ImageProof{Manifest: manifest}, one, sha256Of(manifest), docker, false},
		"a manifest that is an index too": {ImageProof{Manifest: both}, "web@" + sha256Of(both), id, docker, false},
		"none":                            {ImageProof{}, one, id, docker, false},
		"none, and no ID":                 {ImageProof{}, "web", "", docker, false},
	} {
		if got := test.proof.Proves(test.image, test.id, test.kind); got != test.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
