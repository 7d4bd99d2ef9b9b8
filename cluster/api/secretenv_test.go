package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func secretAt(name, target string) *swarm.SecretReference {
	return &swarm.SecretReference{SecretName: name, File: &swarm.SecretReferenceFileTarget{Name: target}}
}

func TestListedSecret(t *testing.T) {
	c := &swarm.ContainerSpec{
		Labels: map[string]string{StackLabel: "shop"},
		Secrets: []*swarm.SecretReference{
			nil, secretAt("db", "x"), secretAt("shop_db", "y"), secretAt("key", "z"), secretAt("other", "key"),
		},
	}
	for reference, want := range map[string]string{
		"x": "db", "db": "shop_db", "key": "other", "other": "other", "none": "", "": "",
	} {
		got := ""
		if r := ListedSecret(c, reference); r != nil {
			got = r.SecretName
		}
		if got != want {
			t.Errorf("%q names %q, want %q", reference, got, want)
		}
	}
}

func TestSecretValues(t *testing.T) {
	values := func(data string, count int) ([]string, error) {
		variables := slices.Repeat([]SecretVariable{{Name: "A", Secret: secretAt("s", "s")}}, count)
		return SecretValues(variables, func(*swarm.SecretReference) ([]byte, error) { return []byte(data), nil })
	}
	longest := strings.Repeat("x", maxVariable-len("A="))
	for data, want := range map[string]string{"a\n": "a", "a\r\n": "a", " a\nb\n\n": " a\nb\n", "\n": "", longest: longest} {
		if got, err := values(data, 1); err != nil || got[0] != want {
			t.Errorf("%.20q: got %.20q, %v", data, got, err)
		}
	}
	for data, want := range map[string]string{
		"a\x00": "NUL", "\xff": "UTF-8", longest + "x": "more than 131069", longest: "in total",
	} {
		if _, err := values(data, 9); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: got %v, want %q", data, err, want)
		}
	}
}
