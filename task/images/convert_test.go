package images

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// original is an image as containerd's store has it: an index with an attestation, a manifest and compressed layers.
type original struct {
	id    string
	blobs map[string]string
}

func originalOf(i fakeImage) original {
	o := original{blobs: map[string]string{}}
	add := func(text string) string {
		o.blobs[digestOf([]byte(text))] = text
		return digestOf([]byte(text))
	}
	var layers []string
	for _, l := range i.layers {
		layers = append(layers, fmt.Sprintf(`{"digest":%q}`, add(compressed+l)))
	}
	m := add(fmt.Sprintf(`{"config":{"digest":%q},"layers":[%s]}`, add(string(i.config())), strings.Join(layers, ",")))
	o.id = add(fmt.Sprintf(`{"manifests":[{"digest":%q,"platform":{"os":"unknown","architecture":"unknown"}},
		{"digest":%q,"platform":{"os":"linux","architecture":"amd64","variant":"v1"}}]}`, add("attestation"), m))
	return o
}

func containerdEngine() *fakeEngine {
	e := newFakeEngine()
	e.containerd = true
	return e
}

func engineWithOriginal(o original, i fakeImage) *fakeEngine {
	e := containerdEngine()
	e.images[o.id], e.content[o.id] = i, o.blobs
	return e
}

// An image passes from each engine to the next, and only the previous engine has it.
func TestBetweenImageStores(t *testing.T) {
	o := originalOf(next)
	for id, source := range map[string]*fakeEngine{next.id(): newFakeEngine(next), o.id: engineWithOriginal(o, next)} {
		for step, target := range []*fakeEngine{newFakeEngine(first), containerdEngine(), containerdEngine(), newFakeEngine(first)} {
			c := newCluster(t, source, target)
			if err := c.fetcher(1).Fetch(t.Context(), Wanted{Name: "app:latest", IDs: []string{id}}, ignore); err != nil {
				t.Fatalf("step %d: %v", step, err)
			}
			local, _ := target.ResolveImage(t.Context(), id)
			if !slices.Equal(target.images[local].layers, next.layers) {
				t.Errorf("step %d: the image has other layers", step)
			}
			if !target.containerd && c.sent["n0"] > int64(len(base))/2 {
				t.Errorf("step %d: %d bytes were sent, although the engine has the base layer", step, c.sent["n0"])
			}
			source = target
		}
	}
}

func TestConversionVerifiesEachPart(t *testing.T) {
	for digest, text := range originalOf(first).blobs {
		if text == "attestation" {
			continue
		}
		o := originalOf(first)
		w := Wanted{Name: "app:latest", IDs: []string{o.id}}
		damaged, intact, target := engineWithOriginal(o, first), newFakeEngine(), newFakeEngine()
		if err := newCluster(t, damaged, intact).fetcher(1).Fetch(t.Context(), w, ignore); err != nil {
			t.Fatal(err)
		}
		o.blobs[digest] = text + " "
		if err := newCluster(t, damaged, target).fetcher(1).Fetch(t.Context(), w, ignore); err == nil || len(target.images) > 0 {
			t.Errorf("%.20q is damaged, but %d images were loaded: %v", text, len(target.images), err)
		}
		if err := newCluster(t, damaged, target, intact).fetcher(1).Fetch(t.Context(), w, ignore); err != nil {
			t.Errorf("the converted copy was not used: %v", err)
		}
	}
}

func TestInvalidLayouts(t *testing.T) {
	for root, want := range map[string]string{
		`{}`: "either a manifest or an index",
		`{"config":{"digest":"c"},"manifests":[{"digest":"root"}]}`:                     "either a manifest or an index",
		`{"manifests":[{"digest":"root"}]}`:                                             "nested too deeply",
		`{"manifests":[{"digest":"m","platform":{"os":"linux","architecture":"arm"}}]}`: "no manifest for linux/amd64",
		`{"config":{"digest":"root"}}`:                                                  "no rootfs",
		`{"config":{"digest":"c"}}`:                                                     "0 layers, but its config has 2",
	} {
		_, err := readLayout(api.ImageInfo{ID: "root", Manifest: true, Platform: "linux/amd64"}, func(digest string) ([]byte, error) {
			if data, ok := map[string][]byte{"root": []byte(root), "c": first.config()}[digest]; ok {
				return data, nil
			}
			return nil, errors.New("no such blob")
		})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", root, err)
		}
	}
}
