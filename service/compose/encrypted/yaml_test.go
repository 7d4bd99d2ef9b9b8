package encrypted

import (
	"testing"

	"go.yaml.in/yaml/v4"
)

func TestWhitespaceOfValuesSurvives(t *testing.T) {
	for _, value := range []string{"\n a", "\n\n  a\nb\n", "\n\ta", "\n \n", "\na\n b", " a\nb", "a\n b \n\n"} {
		text, err := writeYAML([]table{{{key: "outer", value: table{{key: "key", value: value}}}}})
		if err != nil {
			t.Fatalf("%q: %v", value, err)
		}
		var got map[string]map[string]string
		if err := yaml.Unmarshal(text, &got); err != nil || got["outer"]["key"] != value {
			t.Errorf("%q became %q: %v", value, got["outer"]["key"], err)
		}
	}
}
