package e2e

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/datalayout"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

const returningServices = `
services:
  web:
    image: ` + testbed.WebV1 + `
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 300ms}}
    volumes: ["data:/data", "./uploads:/uploads", "./conf:/conf"]
`

// TestBackToCompose runs the commands of the manual's page with the real Docker Compose.
func TestBackToCompose(t *testing.T) {
	testenv.Need(t, testenv.Programs("docker-compose"))
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/back-to-compose.md")
	if err != nil {
		t.Fatal(err)
	}
	h := swarmOf(t, 1, 0).Host(0)
	shell := func(script string) string {
		t.Helper()
		const setup = `mkdir -p /var/lib/shop; cd /var/lib/shop; shoal() { "$0" "$@"; }
			export DOCKER_HOST=unix:///run/docker.sock SHOAL_HOST=unix:///run/shoal.sock; `
		script = strings.ReplaceAll(script, "docker compose", "docker-compose")
		return testbed.Must(t, h.Run(t.Context(), "sh", "-ec", setup+script, h.ShoalBinary()))
	}
	writeFile := func(volumes string) { shell("echo '" + returningServices + volumes + "' >compose.yaml") }
	writeFile("volumes: {data: {}}")
	shell("mkdir uploads conf; echo sent >conf/settings; shoal up --pull never")
	testbed.Must(t, h.Shoal("exec", "shop_web", "sh", "-c", "for dir in data uploads conf; do echo -n $dir' ' >/$dir/row; done"))
	shown(t, func() testbed.Result { return h.Shoal("volume", "ls") }, "shop_conf.files-")
	dataDirIsClassified(t, h)

	for _, block := range regexp.MustCompile(`(?m)(^    .*\n)+`).FindAllString(string(page), -1) {
		block = strings.TrimSpace(strings.ReplaceAll(block, "\n    ", "\n"))
		if strings.HasPrefix(block, "volumes:") {
			writeFile(block)
		} else {
			t.Log(shell(block))
		}
	}
	contains(t, shell("docker compose exec -T web cat /data/row /uploads/row /conf/row /conf/settings"), "data uploads conf sent")
}

func dataDirIsClassified(t *testing.T, h *testbed.Host) {
	t.Helper()
	entries, err := os.ReadDir(h.DataDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		isTemporary := strings.HasPrefix(e.Name(), ".") || strings.Contains(e.Name(), ".tmp")
		isKnown := slices.ContainsFunc(datalayout.Entries(), func(known datalayout.Entry) bool { return known.Path == e.Name() })
		if !isKnown && !isTemporary {
			t.Errorf("package datalayout does not know %s in the data directory", e.Name())
		}
	}
}
