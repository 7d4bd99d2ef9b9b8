package story

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func mustParse(t *testing.T, text string) Story {
	t.Helper()
	story, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return story
}

func TestParseAndString(t *testing.T) {
	story := mustParse(t, `# A comment.
seed 17
cluster managers=3   workers=2

+2500ms service-create name=web env=A=b note="two # words"# Another comment.
	power-cut for=8s & # The wait is optional.
`)
	want := `seed 17
cluster managers=3 workers=2
+2.5s service-create name=web env=A=b note="two # words"
+0s power-cut for=8s &
`
	if got := story.String(); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}

func FuzzRoundTrip(f *testing.F) {
	for _, value := range []string{"", "web", "a b", "&", "#", `"`, `\`, "a=b", `a="b"`, "two\nlines\r", "\t", "größe", "\xff"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		want := Story{Seed: 1<<64 - 1, Steps: []Step{
			{Action: "cluster"},
			{Wait: 90*time.Second + time.Microsecond, Action: "write", Args: NewArgs("value", value)},
			{Action: "write", Args: NewArgs("value", value, "n", 2), Background: true},
		}}
		if got := mustParse(t, want.String()); !reflect.DeepEqual(got, want) {
			t.Errorf("got %#v, want %#v", got, want)
		}
	})
}

func TestParseErrors(t *testing.T) {
	for text, want := range map[string]string{
		"seed 1\n":               "the story has no steps",
		"seed x":                 `line 1: invalid seed "x"`,
		"cluster\nseed 1":        "line 2: the seed must come before",
		"cluster\n\n+soon stop":  `line 3: invalid wait "+soon"`,
		"cluster\n+-1s stop":     `line 2: invalid wait "+-1s"`,
		"cluster\n+1s &":         "line 2: the step has no action",
		"cluster\n+1s name=web":  "line 2: the step has no action",
		"cluster web":            `line 1: invalid argument "web"`,
		"cluster & a=1":          `line 1: invalid argument "&"`,
		"cluster a=1 a=2":        "line 1: the argument a is given twice",
		`cluster a="open`:        "line 1: invalid quoted value",
		`cluster a=b"c"`:         "line 1: unexpected quote",
		`cluster a="one"b="two"`: "line 1: missing space",
	} {
		if _, err := Parse(text); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", text, err, want)
		}
	}
}

func TestArgs(t *testing.T) {
	args := NewArgs("name", "web", "replicas", 2, "for", 8*time.Second, "force", true, "empty", "")
	if args.Get("name") != "web" || args.Int("replicas") != 2 || args.Duration("for") != 8*time.Second || !args.Bool("force") || !args.Has("empty") {
		t.Errorf("wrong values in %s", args)
	}
	if args.Get("x") != "" || args.Int("x") != 0 || args.Duration("x") != 0 || args.Bool("x") || args.Has("x") {
		t.Error("a missing key has a value")
	}
	changed := args.With("replicas", 3).With("x", 1)
	if got, want := changed.String(), `name=web replicas=3 for=8s force=true empty="" x=1`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if args.Int("replicas") != 2 {
		t.Error("With changed the original arguments")
	}
}
