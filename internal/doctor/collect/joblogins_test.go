package collect

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

func TestJobLeftovers(t *testing.T) {
	job := &api.Requester{Means: "login", ID: "repo:acme/shop", Name: "repo:acme/shop"}
	person := &api.Requester{Means: "login", ID: "17", Name: "ann"}
	s := store.New()
	if err := s.Update(t.Context(), func(tx *store.Tx) error {
		return errors.Join(
			tx.Put(&api.Hook{Meta: api.Meta{ID: "a"}, HookSpec: api.HookSpec{Name: "web"}, Requester: job}),
			tx.Put(&api.Hook{Meta: api.Meta{ID: "b"}, HookSpec: api.HookSpec{Name: "blog"}, Requester: person}),
			tx.Put(&api.GitStack{Meta: api.Meta{ID: "c"}, GitSpec: api.GitSpec{Stack: "shop"}, Requester: job}),
			tx.Put(&api.GitStack{Meta: api.Meta{ID: "d"}, GitSpec: api.GitSpec{Stack: "pinned", Ref: strings.Repeat("a", 40)}, Requester: job}),
			tx.Put(&api.GitStack{Meta: api.Meta{ID: "e"}, GitSpec: api.GitSpec{Stack: "blog"}}),
		)
	}); err != nil {
		t.Fatal(err)
	}
	want := []doctor.JobLeftover{{Stack: "shop", Login: job.Name}, {Hook: "web", Login: job.Name}}
	if got := jobLeftovers(s.View()); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
