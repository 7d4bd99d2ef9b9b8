package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestFresh checks that a transaction reads its own writes, whether new objects are stored in the index trees
// or separately from them.
func TestFresh(t *testing.T) {
	s := New()
	mustUpdate(t, s, func(tx *Tx) error { return errors.Join(tx.Put(service("a", "web")), tx.Put(service("b", "db"))) })
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		beside, plain := s.begin(), s.begin()
		beside.alone = true
		for step := range 30 {
			id, name := string(rune('a'+random.IntN(12))), string(rune('k'+random.IntN(12)))
			var do func(tx *Tx) string
			switch random.IntN(15) {
			case 9, 10, 11: // a table without a unique index
				do = func(tx *Tx) string {
					return fmt.Sprint(tx.Put(&api.Task{Meta: api.Meta{ID: id}, NodeID: name}), tx.Tasks.Len())
				}
			case 12:
				do = func(tx *Tx) string { return fmt.Sprint(tx.Delete(api.KindTask, id), tx.Tasks.Len()) }
			case 13, 14:
				do = func(tx *Tx) (found string) {
					if o, ok := tx.Tasks.Get(id); ok {
						found = o.NodeID
					}
					for o := range tx.Tasks.By(ByNode, name) {
						found += o.ID
					}
					return found
				}
			case 0:
				do = func(tx *Tx) string { return fmt.Sprint(tx.Delete("service", id)) }
			case 1:
				do = func(tx *Tx) string { return fmt.Sprint(names(&tx.View), tx.Services.Len()) }
			case 2:
				do = func(tx *Tx) string { return fmt.Sprint(slices.Collect(tx.Services.Keys(ByName))) }
			case 3:
				do = func(tx *Tx) string {
					if o, ok := tx.Services.One(ByName, name); ok {
						return o.ID
					}
					return "none"
				}
			case 4:
				do = func(tx *Tx) string {
					if o, ok := tx.Services.Get(id); ok {
						return o.Spec.Name
					}
					return "none"
				}
			case 5:
				do = func(tx *Tx) (found string) {
					for key, of := range tx.Services.KeysFrom(ByName, name) {
						found += key + of
					}
					return found
				}
			default:
				do = func(tx *Tx) string { return fmt.Sprint(tx.Put(service(id, name))) }
			}
			if got, want := do(beside), do(plain); got != want {
				t.Fatalf("seed %d, step %d: %s, want %s", seed, step, got, want)
			}
		}
		if got, want := names(&beside.View), names(&plain.View); !slices.Equal(got, want) {
			t.Fatalf("seed %d: %v, want %v", seed, got, want)
		}
	}
}
