package known

import (
	"errors"
	"strings"
	"testing"
)

func TestListIsValid(t *testing.T) {
	if _, err := Load(); err != nil {
		t.Fatal(err)
	}
}

func TestInvalidEntriesAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"# comment\nshop/a | refused":    ":2: ",
		"shop/a | | why":                 "does not have the form",
		"shop/a | x | y\nshop/a | x | z": "shop/a is listed twice",
	} {
		if _, err := parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestCheck(t *testing.T) {
	list, err := parse("shop/listed | is refused | not built yet\r\n")
	if err != nil {
		t.Fatal(err)
	}
	refused := errors.New("the label is refused")
	for _, c := range []struct {
		name   string
		result error
		want   string
	}{
		{"shop/other", nil, ""},
		{"shop/other", refused, "the label is refused"},
		{"shop/listed", refused, ""},
		{"shop/listed", nil, "passes now"},
		{"shop/listed", errors.New("rows are lost"), "in another way: rows are lost"},
	} {
		got := list.Check(c.name, c.result)
		if (got == nil) != (c.want == "") || got != nil && !strings.Contains(got.Error(), c.want) {
			t.Errorf("%s with %v: got %v, want %q", c.name, c.result, got, c.want)
		}
	}
}
