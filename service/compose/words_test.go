package compose

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
)

// TestWordsAreThoseOfTheLibrary checks that shoal splits random command lines into the same words as the
// library does.
func TestWordsAreThoseOfTheLibrary(t *testing.T) {
	const seed = 1
	r := rand.New(rand.NewPCG(seed, seed))
	parts := []string{"a", "b ", " ", "\t", "\n", `\`, `"`, `"`, "'", "'", "`", "$", "(", "$(", ")", ";", "&", "|", "<", ">", "2", "é", "\xff"}
	failed := 0
	for range 200_000 {
		text := ""
		for range 1 + r.IntN(9) {
			text += parts[r.IntN(len(parts))]
		}
		got, err := words(text)
		var want types.ShellCommand
		if wantErr := want.DecodeMapstructure(text); wantErr != nil || err != nil {
			if wantErr == nil || err == nil || wantErr.Error() != err.Error() {
				t.Fatalf("%q: %v, want %v", text, err, wantErr)
			}
			failed++
			continue
		}
		var from types.ShellCommand
		if err := from.DecodeMapstructure(got); err != nil || !reflect.DeepEqual(from, want) {
			t.Fatalf("%q: %q, want %q", text, got, want)
		}
	}
	t.Logf("%d of 200,000 commands are invalid", failed)
}
