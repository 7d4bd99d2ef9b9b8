package compose

import (
	"strings"
	"testing"
)

func TestMissingDependency(t *testing.T) {
	for dependency, want := range map[string]string{
		"[dbb]":   "did you mean db?",
		"[other]": "required: false",
		"[debug]": "tools",
		"{dbb: {condition: service_started, required: false}}":   "",
		"{debug: {condition: service_started, required: false}}": "",
	} {
		file := "services: {db: {image: x}, debug: {image: x, profiles: [tools]}, web: {image: x, depends_on: " + dependency + "}}"
		if _, err := convertAs(t, ComposeSemantics, file); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", dependency, err, want)
		}
		if _, err := convertAs(t, SwarmSemantics, file); err != nil {
			t.Errorf("%s with Swarm's semantics: %v", dependency, err)
		}
	}
}
