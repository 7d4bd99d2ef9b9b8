package e2e

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/gitserver"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const sharedBuildsFile = `
services:
  base:
    build: base
    image: wiki-base
    deploy: {replicas: 0, placement: {constraints: [node.role==worker]}}
  web:
    image: wiki-app
    build:
      context: web
      pull: ${PULL:-true}
      additional_contexts:
        shared: ./shared
        remote: "http://${LOGIN:-}%s#:remote"
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 300ms}, placement: {constraints: [node.role==manager]}}
  worker:
    image: wiki-app
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 300ms}, placement: {constraints: [node.role==worker]}}
`

const sharedBuildsDockerfile = `ARG BASE=wiki-base
FROM $BASE
COPY . /own
COPY --from=shared /file /shared
RUN --mount=from=remote,target=/remote echo $(cat /version /shared /remote/file) $(ls -A /own) >/result
`

// sharedBuilds builds an image from another service's build, which is on another node, and from additional contexts.
// A third service names that image. The stack is deployed from a folder, and then from git with a limited token.
func sharedBuilds(t *testing.T, bed *testbed.Bed) {
	m, outside := bed.Host(0), bed.Client()
	l, err := outside.Listen("tcp", ":8000")
	if err != nil {
		t.Fatal(err)
	}
	repo := gitserver.New(t)
	address := outside.IP.String() + ":8000" + repo.ServeHTTP(l)
	repo.Commit("Begin",
		"compose.yml", fmt.Sprintf(sharedBuildsFile, address), "web/Dockerfile", sharedBuildsDockerfile,
		"base/Dockerfile", "FROM "+testbed.WebV1+"\nCOPY version /version\n", "base/version", "one\n",
		"shared/file", "folder\n", "remote/file", "git\n")
	runs := func(want string) {
		t.Helper()
		for _, service := range []string{"wiki_web", "wiki_worker"} {
			if got := strings.TrimSpace(testbed.Must(t, m.Shoal("exec", service, "cat", "/result"))); got != want {
				t.Fatalf("%s has %q, want %q", service, got, want)
			}
		}
	}

	byHand := []string{"stack", "deploy", "--build", "--env", "LOGIN=me:" + gitserver.Token + "@", "-c", filepath.Join(repo.Dir, "compose.yml"), "wiki"}
	testbed.Must(t, m.Shoal(byHand...))
	runs("one folder git Dockerfile")
	first := ids(t, m, "wiki_worker")
	output := testbed.Must(t, m.Shoal(append(byHand, "--env", "PULL=false")...)) // A build that pulls is never skipped.
	if strings.Contains(output, " on node ") || !maps.Equal(ids(t, m, "wiki_worker"), first) {
		t.Errorf("an unchanged stack was built or restarted:\n%s", output)
	}

	repo.Commit("Change the base", "base/version", "two\n")
	pipe(t, m, gitserver.Token, "secret", "create", "forge", "-")
	token := strings.TrimSpace(testbed.Must(t, m.Shoal("token", "create", "--role", "deploy", "--stack", "wiki", "--allow", "secret:forge", "wiki-ci")))
	fromGit := []string{"stack", "deploy", "--build", "--git", "http://" + address, "--git-secret", "forge", "--yes", "--env", "LOGIN=", "--env", "PULL=", "wiki"}
	testbed.Must(t, m.Shoal(append([]string{"--token", token}, fromGit...)...))
	runs("two folder git Dockerfile")
}
