package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const examplesDir = "../../../examples"

// deployExamples deploys the projects in examples/ on hosts that have the images of testbed.Debian.
// TestTutorial and TestShopLifeCycle deploy the project shop, and TestPatroniExample deploys postgres-ha.
func deployExamples(t *testing.T, bed *testbed.Bed) {
	h, outside := bed.Host(0), bed.Client()
	for _, node := range bed.Hosts() {
		do(t, node.TagPublicImages)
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

// importPublicImages gives the hosts substitutes for the images from Docker Hub that the examples name.
func importPublicImages(t *testing.T, hosts ...*testbed.Host) {
	t.Helper()
	if err := testbed.ImportPublicImages(t.Context(), hosts...); err != nil {
		t.Fatal(err)
	}
}
