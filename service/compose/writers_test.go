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
		"scale: 2, volumes: ['vol:/x']":                        "warned",
		"deploy: {replicas: 2}, volumes: ['./data:/x']":        "warned",
		"scale: 2, volumes: ['/cache']":                        "",
		"scale: 2, volumes: ['safe:/x']":                       "",
	} {
		file := "services: {db: {image: x, " + fields + "}}\n" +
			"volumes: {vol: {}, safe: {labels: {shoal.overlap: 'true'}}}"
		c, err := convertAs(t, ComposeSemantics, file)
		got := ""
		switch {
		case err != nil && strings.Contains(err.Error(), "container_name"):
			got = "refused"
		case err != nil:
			t.Fatal(err)
		case strings.Contains(strings.Join(c.warnings, "\n"), "2 replicas"):
			got = "warned"
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", fields, got, want)
		}
	}
}

func TestWritersOfAKeptVolume(t *testing.T) {
	const file = "services: {db: {image: x, scale: 2, volumes: ['./x:/x']}}"
	in := Input{Dir: folder(t, map[string]string{"x/a": ""})}
	if a := mustAttach(t, in, file, Deployed{HasVolume: func(string) bool { return true }}); strings.Count(a.warnings, "2 replicas") != 1 {
		t.Errorf("warns %q", a.warnings)
	}
}

func TestAdviceForSeveralWritersCanBeFollowed(t *testing.T) {
	warnings := func(file string) string {
		c, err := convertAs(t, ComposeSemantics, file)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(c.warnings, "\n")
	}
	const file = "services: {db: {image: x, scale: 2, volumes: ['./x:/x']}}"
	_, advice, _ := strings.Cut(warnings(file), `"`)
	advice, _, _ = strings.Cut(advice, `"`)
	if got := warnings(file + "\nvolumes: {x: " + advice + "}"); got != "" {
		t.Errorf("after the advice %q: %s", advice, got)
	}
	external := warnings("{services: {db: {image: x, scale: 2, volumes: ['ext:/x']}}, volumes: {ext: {external: true}}}")
	if !strings.Contains(external, "shoal volume update --label-add shoal.overlap=true ext") {
		t.Errorf("an external volume: %s", external)
	}
}
