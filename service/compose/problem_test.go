package compose

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
)

func TestProblems(t *testing.T) {
	typed := Problem{Pos: Pos{"my stack.yml", 3}, Text: "refused"}
	err := errors.Join(typed, errors.New("<stdin>:7: unknown field\nno position"), fmt.Errorf("both %w and %w", io.EOF, io.EOF))
	want := []Problem{typed, {Pos{"<stdin>", 7}, "unknown field"}, {Text: "no position"}, {Text: "both EOF and EOF"}}
	if got := Problems(err); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
