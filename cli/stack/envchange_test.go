package stack

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cli/command"
)

func TestValueFromAFileHasNoFinalLineBreaks(t *testing.T) {
	for _, end := range []string{"", "\n", "\n\n\n", "\r\n", "\r\n\r\n"} {
		value, err := readValue(&command.CLI{In: strings.NewReader("a\n\nb " + end)}, "KEY")
		if err != nil || value.Reveal() != "a\n\nb " {
			t.Errorf("with the end %q: got %q, %v", end, value.Reveal(), err)
		}
	}
}
