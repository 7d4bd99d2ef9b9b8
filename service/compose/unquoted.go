package compose

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// textMappings lists the fields, besides those in pairs, whose values reach the application as text.
var textMappings = []string{"services.*.build.args", "services.*.build.labels"}

// unquotedValues warns about the values of a mapping that YAML reads as a number, a date or a boolean, and that are
// spelled differently as text again: 0022 becomes 18. Docker does the same, and a running service may rely on the result,
// so the value is not corrected.
func (c *checker) unquotedValues(s *source, n *yaml.Node, path, pattern string) {
	isHookEnv := strings.HasSuffix(pattern, "[].environment")
	if pairs[pattern] == "" && !isHookEnv && !slices.Contains(textMappings, pattern) {
		return
	}
	for _, m := range members(follow(n)) {
		if m.value.Kind != yaml.ScalarNode || m.value.Style != 0 {
			continue
		}
		// The adapter's encoder puts quotes around a time of day between braces, which keeps it as it is.
		if follow(n).Style&yaml.FlowStyle != 0 && strings.Contains(m.value.Value, ":") && slices.Contains(c.adapted, s) {
			continue
		}
		var value any
		if err := m.value.Decode(&value); err != nil || value == nil {
			continue
		}
		if text := fmt.Sprint(value); text != m.value.Value {
			c.addValueFinding(s, m.value, join(path, m.name), Warned, "the value %s becomes %q, because it has no quotes: write \"%[1]s\" to keep it",
				m.value.Value, text)
		}
	}
}
