package compose

import (
	"strings"
	"testing"
)

func TestSeveralWriters(t *testing.T) {
	for fields, want := range map[string]string{
		"scale: 2, container_name: db, volumes: ['vol:/x']":    "refused",
		"scale: 2, container_name: db, volumes: ['./data:/x']": "refused",
		"scale: 2, container_name: db, volumes: ['vol:/x:ro']": "",
		"scale: 1, container_name: db, volumes: ['vol:/x']":    "",
		"scale: 2, container_name: db":                         "",
		"scale: 2, volumes: ['vol:/x']":                        "",
	} {
		file := "services: {db: {image: x, " + fields + "}}\n" +
			"volumes: {vol: {}}"
		_, err := convertAs(t, ComposeSemantics, file)
		got := ""
		switch {
		case err != nil && strings.Contains(err.Error(), "container_name"):
			got = "refused"
		case err != nil:
			t.Fatal(err)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", fields, got, want)
		}
	}
}
