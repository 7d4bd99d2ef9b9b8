package compose

import (
	"encoding/json"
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
