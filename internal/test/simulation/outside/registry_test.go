package outside

import (
	"runtime"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/registry"
	"github.com/google/go-cmp/cmp"

	registrycli "github.com/shoal-cluster/shoal/cli/registry"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/policy/facts"
)

func TestLeaderReadsTheRegistry(t *testing.T) {
	r := start(t, NewRegistry)
	source := facts.New()
	repository := r.Host() + "/team/db"
	first := r.Push("team/db:1", ImageSpec{})
	moved := r.Push("team/db:1", ImageSpec{})
	index := r.Push("team/db:2", ImageSpec{Volumes: []string{"/data"}, Index: true})

	if got, err := source.Digest(t.Context(), repository+":1", nil); err != nil || got != moved || got == first {
		t.Errorf("the tag has digest %s (%v), after pushes of %s and %s", got, err, first, moved)
	}
	if got, err := source.Tags(t.Context(), repository, nil); err != nil || !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("got tags %v (%v)", got, err)
	}
	if got, err := source.Volumes(t.Context(), repository+":2", nil); err != nil || !slices.Equal(got, []string{"/data"}) {
		t.Errorf("got volumes %v (%v)", got, err)
	}
	proofs, err := source.ImageProofs(t.Context(), repository+"@"+index, "linux/"+runtime.GOARCH, nil)
	if err != nil || len(proofs) != 1 || proofs[0].Index == "" {
		t.Errorf("got proofs %v (%v)", proofs, err)
	}

	r.Delete("team/db:1")
	for _, name := range []string{":1", "@" + moved} {
		_, err = source.Digest(t.Context(), repository+name, nil)
		wantError(t, err, "does not have the image")
	}
	_, err = source.Digest(t.Context(), repository+"@"+first, nil)
	must(t, err)
}

func TestPrivateRepository(t *testing.T) {
	r := start(t, NewRegistry)
	r.Push("private", ImageSpec{})
	r.Push("public", ImageSpec{})
	r.RequireLogin("private", "ada", "right")
	ask := func(repository, password string) error {
		login, err := registry.EncodeAuthConfig(registry.AuthConfig{Username: "ada", Password: password})
		must(t, err)
		_, err = facts.New().Digest(t.Context(), r.Host()+"/"+repository, []string{login})
		return err
	}
	must(t, ask("private", "right"))
	must(t, ask("public", "wrong"))
	wantError(t, ask("private", "wrong"), "refuses access to private")
}

func TestRegistryStoresStacks(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	ref, err := registrycli.ParseReference("oci://" + start(t, NewRegistry).Host() + "/shop:1")
	must(t, err)
	sent := &compose.Artifact{Layers: []compose.Layer{{Kind: compose.StackFile, Name: "compose.yaml", Data: []byte("services: {}")}}}
	_, err = registrycli.Client{}.Push(t.Context(), ref, sent, "")
	must(t, err)
	got, _, err := registrycli.Client{}.Pull(t.Context(), ref)
	must(t, err)
	if diff := cmp.Diff(sent.Layers, got.Layers); diff != "" {
		t.Error(diff)
	}
}
