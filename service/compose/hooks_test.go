package compose

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestHooks(t *testing.T) {
	for _, semantics := range []Semantics{SwarmSemantics, ComposeSemantics} {
		c, err := convertAs(t, semantics, webWith(`deploy: {replicas: 2},
    pre_start: [{image: x, command: "sh -c 'a >b'"}, {image: y, entrypoint: [], environment: [A=1, UNSET]}],
    pre_stop: [{command: [flush], user: root}]`))
		if err != nil {
			t.Fatal(err)
		}
		labels := c.service("web").Spec.Labels
		wantEqual(t, "pre_start", labels[api.PreStartLabel],
			`[{"command":["sh","-c","a >b"]},{"image":"y","entrypoint":[""],"environment":["A=1"]}]`)
		wantEqual(t, "pre_stop", labels[api.PreStopLabel], `[{"command":["flush"],"user":"root"}]`)
		if len(c.warnings) != 1 || !strings.Contains(c.warnings[0], ":4: services.web.pre_start[0]: the hook runs for each task") {
			t.Errorf("warnings: %q", c.warnings)
		}
	}
}

func TestInvalidHooks(t *testing.T) {
	for fields, want := range map[string]string{
		"pre_start: [{user: root}]":                                      "pre_start[0]: command is missing",
		"pre_start: [{image: UPPER}]":                                    `pre_start[0]: image "UPPER"`,
		"pre_start: [{command: a, volumes: ['/:/host']}]":                "pre_start[0].volumes is not supported",
		"post_start: [{command: a, working_dir: b}]":                     `post_start[0]: working_dir "b"`,
		"pre_stop: [{command: a}], deploy: {labels: [shoal.pre-stop=b]}": "pre_stop: the label shoal.pre-stop",
	} {
		_, err := convertAs(t, SwarmSemantics, webWith(fields))
		wantErrorWith(t, err, "<stdin>:3: services.web."+want)
	}
}
