package console

import (
	"net/url"
	"strings"
	"testing"

	"shoal/cluster/api"
)

func TestDroppedGitFlags(t *testing.T) {
	var current api.GitStatus
	current.GitSpec = api.GitSpec{URL: "https://example.com/a", Profiles: []string{"db"}, EnvFiles: []string{"prod.env"}}
	for repository, want := range map[string]string{current.URL: "", "https://example.com/b": "--env-file --profile"} {
		spec, err := readGitSpec(url.Values{"stack": {"shop"}, "url": {repository}}, &current)
		if got := strings.Join(droppedGitFlags(current.GitSpec, spec), " "); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", repository, got, err, want)
		}
	}
}
