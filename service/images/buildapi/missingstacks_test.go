package buildapi

import (
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func TestMissingStacks(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("shop_web", controltest.InStack("shop")))
	w.Put(&api.GitStack{Meta: api.Meta{ID: "g"}, GitSpec: api.GitSpec{Stack: "blog"}})
	got, err := missingStacks(t.Context(), w.Control, []string{"blog", "gone", "shop"})
	if err != nil || !slices.Equal(got, []string{"gone"}) {
		t.Errorf("got %q, %v; want only gone", got, err)
	}
}
