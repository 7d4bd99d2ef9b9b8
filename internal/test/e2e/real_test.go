package e2e

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// TestRealSoftware deploys stacks of nginx and redis on two hosts,
// and uses them with their own clients: from outside through published ports,
// and from tasks on the other host. The Compose projects and the examples run on the same hosts,
// because importing the images is expensive.
func TestRealSoftware(t *testing.T) {
	testenv.Need(t, testenv.Request, testenv.Root, testenv.Programs("apt-get"))
	t.Parallel()
	debian, err := testbed.MakeDebian(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	bed := testbed.Start(t, 2, testbed.WithoutImages())
	group, ctx := errgroup.WithContext(t.Context())
	for _, h := range bed.Hosts() {
		group.Go(func() error { return debian.Import(ctx, h) })
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
	m, w := bed.Host(0), bed.Host(1)
	testbed.Must(t, m.Shoal("swarm", "init"))
	join(t, m, w, "worker")
	testbed.Must(t, m.Shoal("node", "update", "--label-add", "disk=ssd", w.Name))

	r := real{stack: stack{dir: t.TempDir(), m: m}, bed: bed, debian: debian, size: checkSize}
	if os.Getenv(soakEnv) != "" {
		r.size = measureSize
	}
	files, err := filepath.Glob("testdata/real/*")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	placeholders := strings.NewReplacer("@REQUESTS@", strconv.Itoa(r.size.redisRequests))
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		r.write(t, filepath.Base(file), placeholders.Replace(string(text)))
	}
	r.write(t, "password", password)
	subtestsAtOnce(t, map[string]func(*testing.T){
		"Stacks": func(t *testing.T) {
			t.Run("Web", r.web)
			t.Run("Cache", r.cache)
			t.Run("FirstStart", r.firstStart)
		},
		"Projects": func(t *testing.T) { runComposeProjects(t, bed, debian) },
	})
	t.Run("Examples", func(t *testing.T) { deployExamples(t, bed) })
	// This subtest comes last, because it ends a host.
	t.Run("Stores", func(t *testing.T) { runDataStores(t, bed) })
}

// subtestsAtOnce runs subtests at the same time, and waits for them. Subtests that call t.Parallel would instead queue
// behind all other tests, and keep the hosts up until then.
func subtestsAtOnce(t *testing.T, subtests map[string]func(*testing.T)) {
	var all sync.WaitGroup
	for name, test := range subtests {
		all.Go(func() { t.Run(name, test) })
	}
	all.Wait()
}

const password = "correct horse"

// real is a test cluster that runs real server software, such as nginx and redis.
type real struct {
	stack
	bed    *testbed.Bed
	debian testbed.Debian
	size   clientLoad
}

// clientLoad is how much work the servers' own benchmark clients do.
type clientLoad struct {
	redisRequests int
	// wrkScript is a Lua script for wrk.
	wrkScript string
}

var (
	// checkSize shows that the clients work, without keeping the processors busy. Each of wrk's connections
	// pauses for 40 ms between requests.
	checkSize = clientLoad{redisRequests: 1000, wrkScript: "function delay() return 40 end\n"}
	// measureSize is large enough for the clients' own results to be meaningful.
	measureSize = clientLoad{redisRequests: 20000}
)

// outside runs a client program on a host that is in no swarm.
func (r real) outside(t *testing.T, argv ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	return testbed.Must(t, r.bed.Client().Run(ctx, r.debian.Command(argv...)...))
}

// output returns the output of a job.
func (r real) output(t *testing.T, service string) string {
	t.Helper()
	return testbed.Must(t, r.m.Shoal("service", "logs", "--raw", service))
}

// rate fails the test unless the first number that the pattern captures in text is greater than 0.
func rate(t *testing.T, what, text, pattern string) {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if found == nil {
		t.Errorf("%s: %q is not in:\n%s", what, pattern, text)
		return
	}
	if n, err := strconv.ParseFloat(found[1], 64); err != nil || n <= 0 {
		t.Errorf("%s: %s, %v", what, found[1], err)
	}
	t.Logf("%s: %s a second", what, found[1])
}

// web deploys a web stack with the Docker CLI, and then deploys a new version of the stack's page. No request
// that the load generator wrk sends in the meantime may fail.
func (r real) web(t *testing.T) {
	deploy := func(version string) {
		t.Helper()
		r.write(t, "page.html", version+" {{.Task.Name}}\n")
		testbed.Must(t, r.m.Docker("stack", "deploy", "--resolve-image", "never", "-c", filepath.Join(r.dir, "web.yml"), "web"))
		for service, n := range map[string]int{"web_proxy": 2, "web_pages": 3} {
			testbed.Eventually(t, patience, running(t, r.m, service, n))
		}
	}
	// pages returns the tasks that answer, by version.
	pages := func(h *testbed.Host) map[string][]string {
		t.Helper()
		seen := map[string][]string{}
		args := []string{"curl", "-fsS"}
		for range 30 {
			args = append(args, url(h, "8080"))
		}
		for _, line := range lines(r.outside(t, args...)) {
			version, task, _ := strings.Cut(line, " ")
			if !slices.Contains(seen[version], task) {
				seen[version] = append(seen[version], task)
			}
		}
		return seen
	}
	deploy("first")
	for _, h := range r.bed.Hosts() {
		testbed.Eventually(t, patience, func() error {
			if got := pages(h); len(got) != 1 || len(got["first"]) != 3 {
				return fmt.Errorf("by %s: %v", h.Name, got)
			}
			return nil
		})
		// The proxy must see the client's address, which it passes to the
		// page's server.
		headers := r.outside(t, "curl", "-fsS", "-D", "-", "-o", "/dev/null", url(h, "8080"))
		contains(t, headers, "X-Caller: "+r.bed.Client().IP.String())
	}

	before := r.tasksOf(t, "web_proxy")
	r.write(t, "wrk.lua", r.size.wrkScript)
	wrk := r.debian.CommandWith(r.dir, "wrk", "--script", filepath.Join(r.dir, "wrk.lua"), "--timeout", "60s", "-t", "1", "-c", "8", "-d", "10s", url(r.m, "8080"))
	asked := make(chan string, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		res := r.bed.Client().Run(ctx, wrk...)
		asked <- res.Stdout + res.Stderr
	}()
	deploy("second")
	testbed.Eventually(t, patience, func() error {
		if got := pages(r.bed.Host(1)); len(got) != 1 || len(got["second"]) != 3 {
			return fmt.Errorf("after the update: %v", got)
		}
		return nil
	})
	out := <-asked
	rate(t, "nginx behind nginx, while it is updated", out, `Requests/sec:\s+([\d.]+)`)
	for _, bad := range []string{"Socket errors", "Non-2xx"} {
		if strings.Contains(out, bad) {
			t.Errorf("requests failed:\n%s", out)
		}
	}
	if after := r.tasksOf(t, "web_proxy"); !maps.Equal(before, after) {
		t.Errorf("the proxy uses no page, and was replaced: %v, %v", before, after)
	}
	if listed := testbed.Must(t, r.m.Docker("config", "ls", "--format", "{{.Name}}")); strings.Contains(listed, "@") {
		t.Errorf("docker, which would remove each of them, is shown old versions: %s", listed)
	}
	testbed.Must(t, r.m.Docker("stack", "rm", "web"))
}

func (r real) tasksOf(t *testing.T, service string) map[string]string { return ids(t, r.m, service) }

// cache checks that redis keeps its data when its password changes, which creates a new version of a secret.
func (r real) cache(t *testing.T) {
	r.deploy(t, 0, "cache.yml", "sessions")
	for _, op := range []string{"SET", "GET", "INCR"} {
		rate(t, "redis between hosts, "+op, r.output(t, "sessions_bench"), `"`+op+`","([\d.]+)"`)
	}
	cli := func(pass string, args ...string) string {
		t.Helper()
		return r.outside(t, append([]string{"redis-cli", "-h", r.m.IP.String(), "--no-auth-warning", "-a", pass}, args...)...)
	}
	out := r.outside(t, "redis-benchmark", "-h", r.m.IP.String(), "-a", password, "-t", "set", "-n", strconv.Itoa(r.size.redisRequests/2), "-c", "10", "--csv")
	rate(t, "redis through a published port", out, `"SET","([\d.]+)"`)
	if got := cli(password, "set", "kept", "yes"); got != "OK\n" {
		t.Fatalf("set: %q", got)
	}

	r.write(t, "password", "another")
	defer r.write(t, "password", password)
	contains(t, r.deploy(t, 0, "cache.yml", "sessions"), "Updating secret sessions_password to version 2")
	if got := cli("another", "get", "kept"); got != "yes\n" {
		t.Errorf("after the password changed: %q", got)
	}
	contains(t, cli(password, "get", "kept"), "NOAUTH")
	testbed.Must(t, r.m.Shoal("stack", "rm", "sessions"))
}
