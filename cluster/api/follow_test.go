package api

import (
	"strings"
	"testing"
)

func TestNewer(t *testing.T) {
	tags := strings.Fields("latest 0.4.1 0.4.9 0.5.0 1.4 1.5 1.4.1 1.4.2 1.4.3 1.4.10 1.5.0 1.5.0-rc1 1.5.0-alpine v1.6.0 1.10.0 2.0.0 2.1.0 3.0.0 1.4.4.1 1..2 +1.4.5 99999999999999999999.0.0")
	for _, c := range [][3]string{
		{"v1.*", "1.4.2", "1.10.0 1.5.0 1.4.10 1.4.3"},
		{"1.4.x", "1.4.2", "1.4.10 1.4.3"},
		{"1.x.x", "1.4", "1.5"},
		{"^1.4", "1.4.2-alpine", "1.5.0-alpine"},
		{"^1.4", "v1.4.2", "v1.6.0"},
		{"^0.4", "0.4.1", "0.4.9"},
		{"^0.0.3", "0.0.3", ""},
		{"~1.4.2", "1.4.2", "1.4.10 1.4.3"},
		{">= 1.4, < 3", "1.10.0", "2.1.0 2.0.0"},
		{">1.4 <=2.0", "1.4.2", "2.0.0 1.10.0 1.5.0"},
		{"*", "2.0.0", "3.0.0 2.1.0"},
		{"*", "latest", ""},
	} {
		r, err := ParseVersionRange(c[0])
		if got := strings.Join(r.Newer(c[1], tags), " "); err != nil || got != c[2] {
			t.Errorf("%s from %s: %q, %v; want %q", c[0], c[1], got, err, c[2])
		}
	}
	for _, text := range []string{"", " ", "latest", "true", "1.*.2", "^", ">*", "=>1", "1 || 2", "1.2 - 1.4", "1.2.3.4", ">2 <1", "1.4-alpine", "-1"} {
		if _, err := ParseVersionRange(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
