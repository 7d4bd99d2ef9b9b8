package yamltext

import (
	"strings"
	"testing"
)

func TestEncode(t *testing.T) {
	long := strings.Repeat("word ", 40) + "end"
	first := map[string]any{"list": []string{long}}
	second := map[string]any{"number": 1}
	text, err := Encode(4, first, second)
	if want := "list:\n    - " + long + "\n---\nnumber: 1\n"; err != nil || string(text) != want {
		t.Errorf("got %q and the error %v, want %q", text, err, want)
	}
}
