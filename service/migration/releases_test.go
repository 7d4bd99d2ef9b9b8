package migration

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// config returns a config as release 0.4.0 stores it.
func config(stack, name string, labels map[string]string) *api.File {
	f := &api.File{Meta: api.Meta{ID: api.NewID()}, Of: api.KindConfig, Number: 1}
	f.Spec.Name = releasePrefix + url.PathEscape(stack) + "/" + name
	f.Spec.Labels = labels
	return f
}

func TestRecordedReleasesAreConvertedWhole(t *testing.T) {
	for _, name := range []string{"fffd74c", "1ebd528"} {
		s := recorded(t, name)
		before := s.View()
		must(t, Prepare(t.Context(), s))
		v := s.View()
		if left := releaseConfigs(v); len(left) > 0 || v.Releases.Len() < 2 {
			t.Fatalf("%s: %d configs are left, and there are %d releases", name, len(left), v.Releases.Len())
		}
		for r := range v.Releases.All() {
			old, _ := before.Configs.Get(r.Meta.ID)
			recordedFields := r.Release
			recordedFields.Type, recordedFields.SameAs = "", 0 // A later step adds these.
			text, err := json.Marshal(recordedFields)
			must(t, err)
			if string(text) != old.Spec.Labels["release"] || !r.SavedAt().Equal(old.CreatedAt) {
				t.Errorf("%s: the release is %s, saved at %s, but the config was %+v", name, text, r.SavedAt(), old)
			}
			if state, err := releases.StateOf(v, r); err != nil || len(state.Services) == 0 {
				t.Errorf("%s: release %d has no services: %v", name, r.Number, err)
			}
		}
	}
}

func TestOriginAndOrderAreConverted(t *testing.T) {
	s := store.New()
	put(t, s,
		config("a/b", "origin", map[string]string{"origin": `{"Host":"laptop","Dir":"/shop"}`}),
		config("a/b", "sequence", map[string]string{"last": "7", "winner": "6"}),
		config("a/b", "3", map[string]string{"release": "damaged"}),
	)
	must(t, Prepare(t.Context(), s))
	order := releases.Stack(s.View(), "a/b")
	if origin := order.Origin; origin.Host != "laptop" || origin.Dir != "/shop" || order.Last != 7 || order.Winner != 6 {
		t.Errorf("the origin is %+v, and the order %+v", origin, order)
	}
	if left := releaseConfigs(s.View()); len(left) != 1 {
		t.Errorf("%d configs are left, want only the damaged one", len(left))
	}
}

func TestReleaseInBothFormsCountsOnce(t *testing.T) {
	s := store.New()
	current, _, err := releases.New("shop", api.Release{ID: "current", Number: 1}, &releases.State{})
	must(t, err)
	put(t, s, current, config("shop", "1", map[string]string{"release": `{"ID":"older","Number":1}`}))
	must(t, Prepare(t.Context(), s))
	if all := releases.Of(s.View(), "shop"); len(all) != 1 || all[0].Release.ID != "current" || len(releaseConfigs(s.View())) > 0 {
		t.Errorf("the releases are %+v", all)
	}
}

func TestLargeReleasesTakeSeveralTransactions(t *testing.T) {
	s := store.New()
	files := strings.Join(slices.Repeat([]string{api.NewID()}, 2000), " ")
	for i := range 20 {
		put(t, s, config("shop", fmt.Sprint(i+1), map[string]string{"release": fmt.Sprintf(`{"Number":%d}`, i+1), "files": files}))
	}
	l := connectLeader(s, 1)
	if err := Prepare(t.Context(), s); err == nil || s.View().Releases.Len() == 0 {
		t.Fatalf("after one transaction, %d releases are converted: %v", s.View().Releases.Len(), err)
	}
	l.left = -1
	must(t, Prepare(t.Context(), s))
	if n := s.View().Releases.Len(); n != 20 || len(releaseConfigs(s.View())) > 0 {
		t.Errorf("%d releases are converted", n)
	}
}
