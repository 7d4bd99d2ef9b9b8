package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// projectsAtOnce is how many Compose projects run at the same time. Each waits for much of its time.
const projectsAtOnce = 3

// runComposeProjects runs projects that are written for "docker compose up" on a cluster that has the images of debian,
// from folders that the hosts cannot see. Each project must serve, get a changed file, and keep its data.
// SHOAL_ALL_PROJECTS=1 runs all projects.
func runComposeProjects(t *testing.T, bed *testbed.Bed, debian testbed.Debian) {
	all := os.Getenv("SHOAL_ALL_PROJECTS") != ""
	var apps testbed.Apps
	if all {
		var err error
		if apps, err = testbed.MakeApps(t.Context()); err != nil {
			t.Fatal(err)
		}
		imports, ctx := errgroup.WithContext(t.Context())
		for _, h := range bed.Hosts() {
			imports.Go(func() error { return apps.Import(ctx, h) })
		}
		if err := imports.Wait(); err != nil {
			t.Fatal(err)
		}
		t.Run("FirstStart", func(t *testing.T) { mariaDBFirstStart(t, bed.Host(0)) })
	}

	// Parallel subtests would queue behind all other tests, and keep the hosts up until then.
	var runs errgroup.Group
	runs.SetLimit(projectsAtOnce)
	for _, project := range composeProjects {
		if !all && !project.always {
			continue
		}
		run := projectRun{composeProject: project, bed: bed, clients: debian}
		if project.needsApps {
			run.clients = apps.Debian
		}
		runs.Go(func() error {
			t.Run(project.name, run.test)
			return nil
		})
	}
	_ = runs.Wait() // The subtests report their own failures.
}

// projectRun is the test of one Compose project.
type projectRun struct {
	composeProject
	bed     *testbed.Bed
	clients testbed.Debian
}

func (r projectRun) test(t *testing.T) {
	manager := r.bed.Host(0)
	folder := testbed.NewProject(t, manager, r.name)
	if err := os.CopyFS(folder.Path("."), os.DirFS(filepath.Join("testdata", "projects", r.name))); err != nil {
		t.Fatal(err)
	}
	up := func(flags ...string) {
		t.Helper()
		result := folder.Shoal(append([]string{"up"}, flags...)...)
		testbed.Must(t, result)
		t.Log(result.Stdout, result.Stderr)
	}
	if r.question != "" {
		refused(t, folder.Shoal("up"), r.question)
		up("--yes")
	} else {
		up()
	}
	r.await(t, r.write, nil)
	r.await(t, r.read, r.before)

	for _, edit := range r.edits {
		text, err := os.ReadFile(folder.Path(edit.file))
		if err != nil || !strings.Contains(string(text), edit.old) {
			t.Fatalf("%s does not contain %q: %v", edit.file, edit.old, err)
		}
		// os.WriteFile keeps the mode of an existing file.
		if err := os.WriteFile(folder.Path(edit.file), []byte(strings.Replace(string(text), edit.old, edit.new, 1)), 0); err != nil {
			t.Fatal(err)
		}
	}
	up()
	r.await(t, r.read, r.after)

	testbed.Must(t, folder.Shoal("down"))
	if services := testbed.Must(t, manager.Shoal("service", "ls", "--format", "{{.Name}}")); strings.Contains(services, r.name+"_") {
		t.Errorf("services remain after shoal down:\n%s", services)
	}
}

// await repeats a script for each node until it succeeds and prints all wanted texts. Programs without a health check
// may still be starting when "shoal up" returns, as they may with Compose.
func (r projectRun) await(t *testing.T, script string, want []string) {
	t.Helper()
	for _, node := range r.bed.Hosts() {
		testbed.Eventually(t, patience, func() error {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			result := r.bed.Client().Run(ctx, r.clients.Command("sh", "-ec", "NODE="+node.IP.String()+"; "+script)...)
			if err := result.Err(); err != nil {
				return err
			}
			for _, text := range want {
				if !strings.Contains(result.Stdout, text) {
					return fmt.Errorf("through %s, the output does not contain %q:\n%s", node.Name, text, result.Stdout)
				}
			}
			return nil
		})
	}
}
