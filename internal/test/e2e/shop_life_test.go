package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	knownfailures "github.com/shoal-cluster/shoal/internal/test/known"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// shopStep is one event in the life of examples/shop.
type shopStep struct {
	name string
	// run follows the manual. It returns an error if the step's main command has the wrong exit code or result.
	run func(*shopOwner, *testing.T) error
	// workaround reaches the step's goal in another way while the step is a known failure.
	workaround func(*shopOwner, *testing.T) error
	// isZeroDowntime is true if no order may fail during the step.
	isZeroDowntime bool
}

var shopSteps = []shopStep{
	{name: "one-server", run: (*shopOwner).deployOnOneServer},
	{name: "good-release", run: (*shopOwner).releaseNewColumn, isZeroDowntime: true},
	{name: "failing-migration", run: (*shopOwner).releaseFailingMigration, isZeroDowntime: true},
	{name: "crashing-web", run: (*shopOwner).releaseCrashingWeb, isZeroDowntime: true},
	{name: "crashing-worker", run: (*shopOwner).releaseCrashingWorker, isZeroDowntime: true},
	{name: "rotated-login", run: (*shopOwner).rotateLogin, isZeroDowntime: true},
	{name: "rotated-password", run: (*shopOwner).rotatePassword},
	{name: "three-servers", run: (*shopOwner).addTwoServers, isZeroDowntime: true},
	{name: "ha", run: (*shopOwner).enableHA},
	{name: "checklist", run: (*shopOwner).followChecklist},
	{name: "rehearsed-restore", run: (*shopOwner).rehearseRestore, isZeroDowntime: true},
	{name: "staging", run: (*shopOwner).deployStaging, isZeroDowntime: true},
	{name: "preview", run: (*shopOwner).deployPreview, isZeroDowntime: true},
	{name: "lost-server", run: (*shopOwner).loseFirstServer},
	{name: "returned-server", run: (*shopOwner).bringBackFirstServer},
	{name: "retired-server", run: (*shopOwner).retireFirstServer},
	{name: "rollback-with-data", run: (*shopOwner).rollBackWithData},
	{name: "restore", run: (*shopOwner).loseEverythingAndRestore},
}

// TestShopLifeCycle operates examples/shop as the manual recommends, while a customer keeps placing orders with uploads.
// After each step it asks only what the shop's owner would ask. Was the exit code true? Does one version run? Does the
// site answer? Are the rows and uploads there? Each step builds on the steps before it, so none can run alone.
func TestShopLifeCycle(t *testing.T) {
	t.Parallel()
	failures := knownShopFailures(t)
	owner := newShopOwner(t)
	for _, step := range shopSteps {
		if !t.Run(step.name, func(t *testing.T) { step.follow(t, owner, failures) }) {
			return
		}
	}
}

func (s shopStep) follow(t *testing.T, owner *shopOwner, failures knownfailures.List) {
	began := time.Now()
	attempt := func(action func(*shopOwner, *testing.T) error) error {
		if err := action(owner, t); err != nil {
			return err
		}
		return owner.checkProduction(t)
	}
	result := attempt(s.run)
	if err := failures.Check("shop/"+s.name, result); err != nil {
		t.Fatal(err)
	}
	if result != nil {
		t.Logf("known failure: %v", result)
		if err := attempt(s.workaround); err != nil {
			t.Fatalf("the workaround failed: %v", err)
		}
	}
	failed := owner.customer.failuresSince(began)
	t.Logf("%d orders failed", len(failed))
	if s.isZeroDowntime && len(failed) > 0 {
		t.Errorf("the site must answer throughout this step, but an order failed at %v", failed[0])
	}
}

func knownShopFailures(t *testing.T) knownfailures.List {
	t.Helper()
	failures, err := knownfailures.Load()
	if err != nil {
		t.Fatal(err)
	}
	for entry := range failures {
		name, isStep := strings.CutPrefix(entry, "shop/")
		canContinue := func(step shopStep) bool { return step.name == name && step.workaround != nil }
		if isStep && !slices.ContainsFunc(shopSteps, canContinue) {
			t.Fatalf("%s lists %s, which is not a step with a workaround", knownfailures.File, entry)
		}
	}
	return failures
}

// shopOwner operates the shop from a project folder that the servers cannot see.
type shopOwner struct {
	bed *testbed.Bed
	// servers has the cluster's running nodes. Commands use the first one, unless they name a login.
	servers  []*testbed.Host
	folder   *testbed.Project
	bucket   backupBucket
	exports  string
	receiver string // The URL accepts alerts and heartbeats.
	customer *shopCustomer
	backedUp []shopOrder // These orders were placed before the first backup.

	folderVersion     int
	productionVersion int
}

// newShopOwner starts five hosts. h1 to h3 become the cluster, h4 replaces h1, and h5 stays empty until the restore.
func newShopOwner(t *testing.T) *shopOwner {
	bed := testbed.Start(t, 5, testbed.WithoutImages())
	importPublicImages(t, bed.Hosts()[:4]...)
	bucket := tutorialBucket(t, bed)
	return &shopOwner{
		bed:      bed,
		servers:  []*testbed.Host{bed.Host(0)},
		folder:   exampleProject(t, bed.Host(0), "shop"),
		bucket:   bucket,
		exports:  bucket.exports() + homeWithSSH(t, bed),
		receiver: acceptAlerts(t, bed.Client()),
		customer: newShopCustomer(t, bed.Client()),
	}
}

// shell runs a script in the project folder.
func (o *shopOwner) shell(script string) testbed.Result {
	result := o.folder.ConnectedTo(o.servers[0]).Shell(o.exports + script)
	result.Args = []string{script}
	return result
}

// expect logs a command with its output, and returns an error unless the command exits with the given code.
func (o *shopOwner) expect(t *testing.T, code int, command string) error {
	t.Helper()
	began := time.Now()
	result := o.shell(command)
	t.Logf("$ %s (%.1f s)\n%s%s", command, time.Since(began).Seconds(), result.Stdout, result.Stderr)
	if result.Code != code {
		return fmt.Errorf("%s: exit code %d, want %d: %s", command, result.Code, code, result.Stderr)
	}
	return nil
}

// must runs a command that no known failure excuses.
func (o *shopOwner) must(t *testing.T, command string) {
	t.Helper()
	if err := o.expect(t, 0, command); err != nil {
		t.Fatal(err)
	}
}

// edit replaces the first occurrence of a text in a file of the project.
func (o *shopOwner) edit(t *testing.T, file, old, replacement string) (undo func()) {
	t.Helper()
	path := o.folder.Path(file)
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(before), old) {
		t.Fatalf("%s does not contain %q", file, old)
	}
	write := func(content string) {
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write(strings.Replace(string(before), old, replacement, 1))
	return func() { write(string(before)) }
}
