package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sync/errgroup"

	"shoal/internal/test/testbed"
)

const examplesDir = "../../../examples"

// deployExamples deploys the projects in examples/ on hosts that have the images of testbed.Debian.
// TestTutorial and TestShopLifeCycle deploy the project shop, and TestPatroniExample deploys postgres-ha.
func deployExamples(t *testing.T, bed *testbed.Bed) {
	h, outside := bed.Host(0), bed.Client()
	for _, node := range bed.Hosts() {
		tagPublicImages(t, node)
	}
	tests := map[string]func(*testing.T){
		"website": func(t *testing.T) {
			folder := exampleProject(t, h, "website")
			testbed.Must(t, folder.Shoal("up"))
			const get = "shoal http ca >ca.pem && curl --cacert ca.pem --connect-to ::h1 https://website.test"
			shown(t, func() testbed.Result { return folder.Shell(get) }, "This site runs on shoal")
			shown(t, func() testbed.Result { return folder.Shoal("logs", "website") }, outside.IP.String())
		},
		"postgres": func(t *testing.T) {
			folder := exampleProject(t, h, "postgres")
			folder.Write("db_password.txt", "example\n")
			testbed.Must(t, folder.Shoal("up"))
			testbed.Must(t, folder.Shoal("service", "run", "postgres_dump"))
			shown(t, func() testbed.Result { return folder.Shoal("logs", "postgres_dump") }, "Wrote /dumps/")
			testbed.Eventually(t, patience, func() error { return reach(h, "127.0.0.1:5432") })
			if reach(outside, h.IP.String()+":5432") == nil {
				t.Error("another machine can connect to the database")
			}
		},
	}
	entries, err := os.ReadDir(examplesDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		if entry.IsDir() && entry.Name() != "shop" && entry.Name() != "postgres-ha" && tests[entry.Name()] == nil {
			t.Errorf("no test deploys the example %s", entry.Name())
		}
	}
	subtestsAtOnce(t, tests)
}

// exampleProject copies an example to a folder that the nodes cannot see.
func exampleProject(t *testing.T, manager *testbed.Host, name string) *testbed.Project {
	t.Helper()
	folder := testbed.NewProject(t, manager, name)
	if err := os.CopyFS(folder.Path("."), os.DirFS(filepath.Join(examplesDir, name))); err != nil {
		t.Fatal(err)
	}
	folder.Write(".env", "") // A developer who has tried the example may have set a real domain.
	return folder
}

// alpineScript fills the directory $0 with a substitute for Alpine Linux. It already has the programs that the
// examples install, so its apk does nothing. It is small, because nodes send built images to each other.
const alpineScript = `cd "$0"
psql=/usr/local/bin/psql
for file in /bin/busybox /etc/passwd /etc/group $psql $(LD_TRACE_LOADED_OBJECTS=1 $psql | grep -o '/[^ ]*'); do
	mkdir -p ".${file%/*}"
	cp -L "$file" ".$file"
done
for program in sh chown gzip head httpd mkdir mktemp mv pidof sha256sum sleep wget; do ln -s busybox "bin/$program"; done
echo '#!/bin/sh' >bin/apk
chmod 755 . bin/apk`

// importPublicImages gives the hosts substitutes for the images from Docker Hub that the examples name.
func importPublicImages(t *testing.T, hosts ...*testbed.Host) {
	t.Helper()
	debian, err := testbed.MakeDebian(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	alpine, archive := t.TempDir(), filepath.Join(t.TempDir(), "alpine.tar")
	fill := debian.CommandWith(alpine, "sh", "-euc", alpineScript, alpine)
	run(t, "", fill...)
	run(t, alpine, "tar", "-cf", archive, ".")

	imports, ctx := errgroup.WithContext(t.Context())
	for _, h := range hosts {
		imports.Go(func() error {
			files, err := os.Open(archive)
			if err != nil {
				return err
			}
			defer files.Close()
			imported := h.RunInput(ctx, files, "docker", "-H", "unix:///run/docker.sock", "import", "-", "alpine:3.22")
			return errors.Join(imported.Err(), debian.Import(ctx, h))
		})
	}
	if err := imports.Wait(); err != nil {
		t.Fatal(err)
	}
	for _, h := range hosts {
		tagPublicImages(t, h)
	}
}

// tagPublicImages gives the images of testbed.Debian the names that they have on Docker Hub.
func tagPublicImages(t *testing.T, h *testbed.Host) {
	t.Helper()
	engine := dialed(t, h.Engine)
	for image, name := range map[string]string{testbed.Nginx: "nginx:1.28", testbed.Postgres: "postgres:17"} {
		if err := engine.ImageTag(t.Context(), image, name); err != nil {
			t.Fatal(err)
		}
	}
}
