package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// wikiProject runs the host's busybox, so that its image, which the recording includes, has only one small file.
const wikiProject = `
services:
  app:
    build: app
    command: [/busybox, sleep, 365d]
    environment: ["PASSWORD=${PASSWORD}"]
    volumes: ["/usr/bin/busybox:/busybox:ro", "data:/data", "./site:/site:ro", "./conf:/conf"]
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 300ms}}
volumes:
  data:
`

// recordProject records a single server with a Compose project, for TestUpgradeFromStoredProject (internal/test/e2e).
// The project has a variable, a built image, project files and a volume. Each contains "one" in the first release and
// its restore point, and "two" in the second release and the full backup.
func recordProject(t *testing.T, into string) {
	r := &recorder{t: t, manager: testbed.Start(t, 1).Host(0), keepsImages: true}
	r.shoal("swarm", "init", "--autolock")
	project := testbed.NewProject(t, r.manager, "wiki")
	project.Write("compose.yaml", wikiProject)
	project.Write("app/Dockerfile", "FROM scratch\nCOPY built /built\n")
	project.Write("conf/settings", "sent\n")
	for _, version := range []string{"one", "two"} {
		project.Write("app/built", "image-"+version+"\n")
		project.Write("site/page", "page-"+version+"\n")
		testbed.Must(t, project.Shoal("env", "set", "--no-deploy", "PASSWORD=password-"+version))
		testbed.Must(t, project.Shoal("up", "--restore-point", "always"))
		r.shoal("exec", "wiki_app", "/busybox", "sh", "-c", "echo row-$0 >/data/rows; echo state-$0 >/conf/state", version)
		testbed.Eventually(t, time.Minute, func() error {
			if !strings.Contains(r.shoal("volume", "ls"), "wiki_conf.files-") {
				return errors.New("the written project files are not listed as a volume")
			}
			return nil
		})
	}
	target := filepath.Join(r.manager.Dir(), "var/lib/backups")
	r.must(os.Mkdir(target, 0o700))
	r.shoal("backup", "save", "--all", "--passphrase-file", r.file("passphrase", Passphrase+"\n"), "/var/lib/backups")

	r.save(into)
	r.must(r.manager.StopEngine(t.Context()))
	r.must(Pack(target, filepath.Join(into, "full-backup.tar.gz")))
	r.must(Pack(filepath.Join(r.manager.Dir(), "var/lib/docker/volumes"), filepath.Join(into, "volumes.tar.gz")))
}
