package compose

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestAliasesAsKeysAndBase64(t *testing.T) {
	const file = `
x-name: &name GREETING
services:
  web:
    image: x
    configs: [image]
    environment:
      *name : !!binary aGVsbG8=
      NUMBER: !!binary MDEw
configs:
  image:
    content: !!binary /wA=
`
	stack, _ := loadStack(t, Input{Name: "s", Files: []string{"-"}, Stdin: strings.NewReader(file)})
	text, _ := json.Marshal(stack)
	for _, want := range []string{`"GREETING=hello"`, `"NUMBER=010"`, `"Data":"/wA="`} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%s is missing: %s", want, text)
		}
	}
}

func TestMergeKeyAsValueStaysText(t *testing.T) {
	const file = "x-base: &base {image: web}\nservices: {web: {<<: *base, command: [echo, <<], environment: {SHIFT: <<}}}"
	stack, _, err := converted(t, Input{Files: []string{"s.yml"}, Dir: folder(t, map[string]string{"s.yml": file})})
	if err != nil {
		t.Fatal(err)
	}
	c := stack.Services[0].Spec.TaskTemplate.ContainerSpec
	if c.Image != "web" || !slices.Equal(c.Args, []string{"echo", "<<"}) || !slices.Equal(c.Env, []string{"SHIFT=<<"}) {
		t.Errorf("got the image %q, the arguments %q and the environment %q", c.Image, c.Args, c.Env)
	}
}
