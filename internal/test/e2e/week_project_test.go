package e2e

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// appPatience is how long an application may take to serve. Rails starts slowly, and all applications start at once.
const appPatience = 8 * time.Minute

// weekProject is an application during the week.
type weekProject struct {
	weekApp
	week   *week
	folder *testbed.Project
	// entries is what the application must show.
	entries []string
	failed  bool
}

func (p *weekProject) startUnderCompose(t *testing.T) {
	p.dockerCompose(t, "up -d --quiet-pull")
	testbed.Eventually(t, appPatience, func() error {
		_, err := p.visitors(t.Context())[0].get("/")
		return err
	})
	if err := p.site.install(p.visitors(t.Context())[0]); err != nil {
		t.Fatal(err)
	}
}

func (p *weekProject) moveToShoal(t *testing.T) {
	p.dockerCompose(t, "down")
	p.run(t, "shoal up --dry-run")
	p.run(t, "shoal up")
	p.hasVersion(t, p.firstVersion)
}

func (p *weekProject) deployUpdate(t *testing.T) {
	p.apply(t, p.update)
	p.run(t, "shoal compose pull && shoal compose up -d")
	p.hasVersion(t, p.update.version)
}

// deployBrokenRelease requires that shoal reverts a release that crashes. The user rolls back a release that keeps running,
// because shoal cannot see its errors on a site without visitors or a health check.
func (p *weekProject) deployBrokenRelease(t *testing.T) {
	p.apply(t, p.broken)
	result := p.shell("shoal compose up -d")
	t.Log(result.Stdout, result.Stderr)
	if p.broken.keepsRunning {
		testbed.Must(t, result)
		if _, err := p.site.entries(p.visitors(t.Context())[0]); err == nil {
			t.Fatal("the broken release works")
		}
		p.run(t, "shoal stack rollback "+p.name)
	} else if result.Code != 1 {
		t.Fatalf("the deployment of a release that crashes has the exit code %d, want 1", result.Code)
	}
	p.hasVersion(t, p.update.version)
	for _, edit := range p.broken.edits {
		p.edit(t, projectEdit{file: edit.file, old: edit.new, new: edit.old})
	}
}

// loadDump adds an entry after the dump, so that the entry's absence proves that the dump was loaded.
func (p *weekProject) loadDump(t *testing.T) {
	p.run(t, p.inDatabase(p.database.dump)+" >dump.sql")
	dumped := slices.Clone(p.entries)
	p.addEntry(t, "AfterTheDump")
	p.run(t, p.inDatabase(p.database.load)+" <dump.sql")
	p.entries = dumped
}

func (p *weekProject) ruinAndRollBack(t *testing.T) {
	p.apply(t, p.ruinous)
	p.run(t, "shoal compose up -d")
	p.hasVersion(t, p.ruinous.version)
	p.awaitEntries(t, nil)

	p.run(t, "shoal stack history "+p.name)
	p.run(t, "shoal stack rollback --with-data "+p.name)
	p.checkRestore(t)
}

func (p *weekProject) checkRestore(t *testing.T) {
	p.hasVersion(t, p.update.version)
	p.awaitEntries(t, p.entries)
	p.run(t, p.inDatabase(p.database.check))
}

func (p *weekProject) addEntry(t *testing.T, entry string) {
	t.Helper()
	// An application can show its entries before it accepts new ones, for example while its broker starts.
	testbed.Eventually(t, appPatience, func() error { return p.site.add(p.visitors(t.Context())[0], entry) })
	p.entries = append(p.entries, entry)
	p.awaitEntries(t, p.entries)
}

// awaitEntries waits until the application shows exactly these entries and their files, through each node.
func (p *weekProject) awaitEntries(t *testing.T, want []string) {
	t.Helper()
	for _, v := range p.visitors(t.Context()) {
		testbed.Eventually(t, appPatience, func() error { return p.showsEntries(v, want) })
	}
}

func (p *weekProject) showsEntries(v siteVisitor, want []string) error {
	entries, err := p.site.entries(v)
	if err != nil {
		return err
	}
	if shown := slices.Sorted(maps.Keys(entries)); !slices.Equal(shown, slices.Sorted(slices.Values(want))) {
		return fmt.Errorf("%s shows the entries %q, want %q", p.name, shown, want)
	}
	for entry, link := range entries {
		file, err := v.get(link)
		if err != nil {
			return err
		}
		if file != fileOfEntry(entry) {
			return fmt.Errorf("the file of the entry %s at %q has the content %.200q", entry, link, file)
		}
	}
	return nil
}

// visitors returns a new visitor for each server.
func (p *weekProject) visitors(ctx context.Context) []siteVisitor {
	bed, domain := p.week.bed, p.name+".test"
	if len(p.week.nodes) == 0 {
		proxy := serverProxy{client: bed.Client(), address: net.JoinHostPort(bed.Host(0).IP.String(), p.port)}
		return []siteVisitor{newSiteVisitor(ctx, domain, proxy)}
	}
	var visitors []siteVisitor
	for _, node := range p.week.nodes {
		visitors = append(visitors, newSiteVisitor(ctx, domain, throughNode(bed.Client(), node, p.week.roots)))
	}
	return visitors
}

func (p *weekProject) hasVersion(t *testing.T, want string) {
	t.Helper()
	if got := strings.TrimSpace(testbed.Must(t, p.shell(p.version))); got != want {
		t.Fatalf("%s runs the version %q, want %q", p.name, got, want)
	}
}

func (p *weekProject) apply(t *testing.T, release weekRelease) {
	t.Helper()
	for _, edit := range release.edits {
		p.edit(t, edit)
	}
	for name, content := range release.files {
		p.folder.Write(name, content)
	}
}

func (p *weekProject) edit(t *testing.T, edit projectEdit) {
	t.Helper()
	text, err := os.ReadFile(p.folder.Path(edit.file))
	if err != nil || !strings.Contains(string(text), edit.old) {
		t.Fatalf("%s does not contain %q: %v", edit.file, edit.old, err)
	}
	p.folder.Write(edit.file, strings.Replace(string(text), edit.old, edit.new, 1))
}

func (p *weekProject) inDatabase(command string) string {
	return "shoal compose exec -T db sh -c '" + command + "'"
}

func (p *weekProject) dockerCompose(t *testing.T, args string) {
	t.Helper()
	testbed.Must(t, p.folder.Shell("DOCKER_HOST=unix://"+p.week.bed.Host(0).EngineSocket()+" '"+p.week.compose+"' "+args))
}

// shell runs a script in the project's folder, connected to a server that is not lost.
func (p *weekProject) shell(script string) testbed.Result {
	return p.folder.ConnectedTo(p.week.nodes[0]).Shell(script)
}

func (p *weekProject) run(t *testing.T, script string) {
	t.Helper()
	t.Log("$", script)
	mustAndLog(t, p.shell(script))
}
