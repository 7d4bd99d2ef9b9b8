package e2e

import (
	"crypto/rand"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const projectWithFiles = `
services:
  web:
    image: ` + testbed.WebV1 + `
    user: "1234"
    stop_grace_period: 100ms
    volumes:
      - ./site:/site:ro
      - /site/modules
      - ./data:/site/data
      - ./conf:/conf
      - ./app.ini:/conf/app.ini:ro
    deploy: {update_config: {monitor: 200ms}, rollback_config: {monitor: 200ms}}
  tool:
    image: ` + testbed.WebV1 + `
    volumes: ["./site:/site:ro"]
    deploy: {replicas: 0, update_config: {monitor: 200ms}, rollback_config: {monitor: 200ms}}
x-shoal-paths: {./data: copy}
`

// projectFiles deploys, updates and rolls back a project whose folder the node cannot see.
func projectFiles(t *testing.T, h *testbed.Host) {
	p := testbed.NewProject(t, h, "wiki")
	p.Write("compose.yaml", projectWithFiles)
	p.Write(".gitignore", "data/\n")
	p.Write("data/local", "")
	p.Write("app.ini", "ini ")
	p.Write("conf/settings", "first ")
	p.WriteMode("site/run.sh", "#!/bin/sh\necho -n 'one '\n", 0o755)
	p.WriteMode("site/key", "key ", 0o600)
	large := make([]byte, 3<<20) // This file does not fit into one secret.
	_, _ = rand.Read(large)
	p.Write("site/large", string(large))
	if err := os.Chown(p.Path("site/key"), 1234, 1234); err != nil {
		t.Fatal(err)
	}
	up := func(args ...string) string {
		r := p.Shoal(append([]string{"up"}, args...)...)
		testbed.Must(t, r)
		return r.Stdout + r.Stderr
	}
	current := func() (id string) {
		testbed.Eventually(t, patience, running(t, h, "wiki_web", 1))
		for _, task := range tasks(t, h, "wiki_web") {
			if task.Status.State == "running" {
				id = containerOf(task)
			}
		}
		return id
	}
	shows := func(script, want string) {
		t.Helper()
		if got := testbed.Must(t, h.Exec(t.Context(), nil, current(), "sh", "-c", script)); strings.TrimSpace(got) != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}

	contains(t, up("--dry-run"), "./site is project files", "./data is data", "is copied")
	contains(t, up(), "./site is project files", "./data is data", "Copied ./data")
	first := current()
	shows("/site/run.sh; cat /site/key /conf/app.ini /conf/settings; ls /site/data; wc -c </site/large", "one key ini first local\n3145728")
	testbed.Must(t, h.EngineDocker("exec", "-u", "0", first, "sh", "-c",
		"echo -n 'row ' >/site/data/db && echo -n 'new ' >/conf/created && echo -n mine >/conf/settings && ! touch /site/x"))

	p.Write("conf/settings", "first ")
	if up(); current() != first {
		t.Error("a file with a new time replaced the task")
	}

	p.WriteMode("site/run.sh", "#!/bin/sh\necho -n 'two '\n", 0o755)
	p.Write("conf/settings", "second ")
	hidden := "node " + h.Name + ": " + api.HiddenFilesNotice
	contains(t, up(), hidden, "conf/settings")
	contains(t, h.Shoal("doctor").Stdout, hidden, "conf/settings")
	const state = "/site/run.sh; cat /site/data/db /conf/created /conf/settings"
	shows(state, "two row new mine")

	testbed.Must(t, p.Shoal("stack", "rollback", "wiki"))
	shows(state, "one row new mine")
	contains(t, testbed.Must(t, p.Shoal("run", "--like", "wiki_tool", "/site/run.sh")), "one")

	// The written files are a volume, which outlives the stack and goes through the trash.
	written := api.ProjectFilesName("wiki", api.ProjectMount{Source: "./conf"})
	contains(t, testbed.Must(t, p.Shoal("down")), written)
	testbed.Must(t, p.Shoal("volume", "rm", written))
	trashed := regexp.MustCompile(regexp.QuoteMeta(api.TrashPrefix+written) + `\S+`)
	testbed.Must(t, p.Shoal("volume", "undelete", trashed.FindString(testbed.Must(t, p.Shoal("volume", "ls", "--trash")))))
	up()
	shows(state, "two row new mine")
}
