package tree

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestTableIsASortedMap(t *testing.T) {
	keys := rapid.StringOfN(rapid.SampledFrom([]rune("ab\x00")), 0, 3, -1)
	rapid.Check(t, func(t *rapid.T) {
		var rows table
		want := map[string]string{}
		for range 80 {
			key := keys.Draw(t, "key")
			if size := rapid.SampledFrom([]int{-1, 300, 0, -1, 700, 2 * pageSize}).Draw(t, "size"); size < 0 {
				rows.remove(key)
				delete(want, key)
			} else {
				want[key] = key + strings.Repeat("x", size)
				rows.set(key, []byte(want[key]))
			}
			if got := rows.suffixes(""); !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
				t.Fatalf("the keys are %q", got)
			}
		}
		for key, value := range want {
			if got, ok := rows.get(key); !ok || string(got) != value {
				t.Fatalf("%q has %d bytes, want %d", key, len(got), len(value))
			}
		}
	})
}
