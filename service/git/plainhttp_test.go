package git

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestPlainHTTPWarning(t *testing.T) {
	const (
		toGit = "secret a is sent unencrypted to http://git.test"
		toAPI = "secret b is sent unencrypted to http://api.test:81"
	)
	for _, c := range []struct {
		spec api.GitSpec
		want string
	}{
		{api.GitSpec{URL: "http://git.test/r"}, ""},
		{api.GitSpec{URL: "https://git.test/r", Credentials: "a", StatusToken: "b"}, ""},
		{api.GitSpec{URL: "http://git.test/r", Credentials: "a"}, toGit},
		{api.GitSpec{URL: "HTTP://ada:hunter2@git.test/r", Credentials: "a"}, toGit},
		{api.GitSpec{URL: "http://git.test/r", StatusToken: "a"}, toGit},
		{api.GitSpec{URL: "http://git.test/r", StatusToken: "a", StatusURL: "https://api.test"}, ""},
		{api.GitSpec{URL: "https://git.test/r", Credentials: "b", StatusURL: "http://api.test:81/v1"}, toAPI},
		{api.GitSpec{URL: "git@git.test:r", Credentials: "a", StatusURL: "http://api.test:81"}, ""},
		{api.GitSpec{URL: "http://git.test/r", Credentials: "a", StatusToken: "b", StatusURL: "http://api.test:81"}, toGit + ", and " + toAPI},
	} {
		if got := PlainHTTPWarning(&c.spec); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.spec, got, c.want)
		}
	}
}
