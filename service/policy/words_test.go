package policy

import (
	"strings"
	"testing"
)

// TestErrorsOfConditions checks that errors in policy conditions give the line and column, and do not mention
// Go types.
func TestErrorsOfConditions(t *testing.T) {
	for text, want := range map[string]string{
		`spec.Foo == "x"`:        "line 1, column 6: there is no field Foo: the available fields are Name, Labels, TaskTemplate, Mode, UpdateConfig, RollbackConfig, Networks, EndpointSpec",
		"true &&\nspec.Foo == 1": "line 2, column 6: there is no field Foo: the available fields are Name, ",
		`any(spec.TaskTemplate.ContainerSpec.Mounts, {.Typ == "bind"})`: "line 1, column 47: there is no field Typ: the available fields are Type, Source, ",
		`spec.Labels.a.b == "x"`: "line 1, column 15: there is no field b in text",
		`foo.Name == 1`:          "line 1, column 1: unknown name foo: a condition begins with spec, stack, preview or image",
		`spec.Labels == "x"`:     "line 1, column 13: == cannot be used with a map and text",
		`spec.Name > 5`:          "line 1, column 11: > cannot be used with text and a number",
		`spec.TaskTemplate.ContainerSpec.StopGracePeriod > "5s"`: "line 1, column 49: > cannot be used with a number and text",
		`spec.TaskTemplate.ContainerSpec.Env contains "x"`:       "line 1, column 37: contains cannot be used with a list and text",
		`spec.TaskTemplate.ContainerSpec.Args["a"] == "x"`:       "line 1, column 38: elements of a list can only be selected using a number (got text)",
		`filter(spec.TaskTemplate.ContainerSpec.Env, "x") == []`: "line 1, column 45: the condition in the function must be true or false (got text)",
		`spec in ["a"]`:         "line 1, column 6: cannot use a group of fields as text in a list",
		`len(spec) > 1`:         "line 1, column 1: invalid argument for len (got a group of fields)",
		`all(spec.Name, # > 1)`: "line 1, column 10: all takes only a list (got text)",
		`string == "a"`:         "line 1, column 8: == cannot be used with a function and text",
		`stack ? true : false`:  "line 1, column 1: a value that is not true or false was used as a condition (got text)",
		`spec.Name()`:           "line 1, column 6: text is not a function",
		`spec.Name`:             "the condition must be true or false, but it is text",
		`(spec.Name == "a"`:     "line 1, column 17: unexpected token EOF",
	} {
		if _, err := compile(text); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s:\n\t%v, want\n\t%s", text, err, want)
		}
	}
}
