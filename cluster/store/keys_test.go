package store

import (
	"fmt"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestKeys(t *testing.T) {
	s := New()
	if err := s.Update(t.Context(), func(tx *Tx) error {
		for i, on := range [][]string{{"b", "a"}, {"b"}, nil, {"b", "bb"}, {"c"}} {
			task := &api.Task{Meta: api.Meta{ID: fmt.Sprint(i)}}
			for _, n := range on {
				task.Networks = append(task.Networks, api.Attachment{NetworkID: n})
			}
			if err := tx.Put(task); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	keys := s.View().Tasks.Keys(ByNetwork)
	if got := slices.Collect(keys); !slices.Equal(got, []string{"a", "b", "bb", "c"}) {
		t.Errorf("got %v", got)
	}
	for key := range keys {
		if key != "a" {
			t.Errorf("the iteration did not stop: %s", key)
		}
		break
	}
}
