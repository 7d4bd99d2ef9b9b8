package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
)

// quick contains flags that shorten the time for which a service create or update is monitored for failures.
var quick = []string{"--update-monitor", "300ms", "--rollback-monitor", "300ms", "--no-resolve-image"}

// healthy contains the flags that a service needs in order to update without failed requests. With these
// flags, a task counts as running only once it responds. The task also keeps accepting connections briefly
// after its stop signal. Closing the socket immediately would reset connections that were opened just before
// the task left the routing mesh and were not yet accepted.
var healthy = []string{
	"--health-cmd", "webapp healthcheck", "--health-interval", "1s", "--health-retries", "2", "--health-start-period", "3s",
	"--env", "STOP_DELAY=200ms",
}

// compared marks a test that also runs its commands against Docker Swarm for comparison. Such tests take
// minutes, so they are skipped unless they are run with "make compare".
func compared(t *testing.T) {
	t.Helper()
	if os.Getenv("SHOAL_COMPARE") == "" {
		t.Skip("compares with Docker Swarm: make compare")
	}
}

// create creates a service, waits until it runs, and returns its ID.
func create(t testing.TB, h *testbed.Host, args ...string) string {
	t.Helper()
	args = append(append([]string{"service", "create"}, quick...), args...)
	id, _, _ := strings.Cut(testbed.Must(t, h.Shoal(args...)), "\n")
	return id
}

// update updates a service and waits until the update is complete.
func update(t testing.TB, h *testbed.Host, args ...string) {
	t.Helper()
	testbed.Must(t, h.Shoal(append([]string{"service", "update", "--no-resolve-image"}, args...)...))
}

// url returns the URL of a published port.
func url(h *testbed.Host, port string) string { return "http://" + h.IP.String() + ":" + port + "/" }

// service returns a service from the API.
func service(t testing.TB, h *testbed.Host, name string) swarm.Service {
	t.Helper()
	c, err := h.API()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s, _, err := c.ServiceInspectWithRaw(context.Background(), name, swarm.ServiceInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// ids returns the container ID of each task of a service whose desired state is running, keyed by task ID.
func ids(t testing.TB, h *testbed.Host, service string) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, task := range tasks(t, h, service) {
		out[task.ID] = containerOf(task)
	}
	return out
}

func containerOf(task swarm.Task) string {
	if s := task.Status.ContainerStatus; s != nil {
		return s.ContainerID
	}
	return ""
}

// history returns all known tasks of a service in the order of `service ps --no-trunc`, with the newest task
// of each slot first.
func history(t testing.TB, h *testbed.Host, service, format string) []string {
	t.Helper()
	return lines(testbed.Must(t, h.Shoal("service", "ps", "--no-trunc", "--format", format, service)))
}

// says waits until a line of the service's task history contains all of the given strings, and returns that line.
func says(t testing.TB, h *testbed.Host, service string, words ...string) string {
	t.Helper()
	var found string
	testbed.Eventually(t, patience, func() error {
		all := history(t, h, service, "{{.Name}}\t{{.CurrentState}}\t{{.Error}}")
		for _, line := range all {
			if missing(line, words...) == "" {
				found = line
				return nil
			}
		}
		return fmt.Errorf("no task of %s says %q:\n%s", service, words, strings.Join(all, "\n"))
	})
	return found
}

// missing returns the first of the words that the text does not contain, or "".
func missing(text string, words ...string) string {
	for _, w := range words {
		if !strings.Contains(text, w) {
			return w
		}
	}
	return ""
}

// contains fails the test unless the text contains all the words.
func contains(t testing.TB, text string, words ...string) {
	t.Helper()
	if w := missing(text, words...); w != "" {
		t.Errorf("%q is not in:\n%s", w, text)
	}
}

// shown waits until a command's output contains all of the given strings. Checks of logs need to wait,
// because a running task may not have written anything yet.
func shown(t testing.TB, ask func() testbed.Result, words ...string) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		r := ask()
		if err := r.Err(); err != nil {
			return err
		}
		if w := missing(r.Stdout, words...); w != "" {
			return fmt.Errorf("%v: %q is not in:\n%s", r.Args, w, r.Stdout)
		}
		return nil
	})
}

// lines returns the non-empty lines of a text.
func lines(text string) []string {
	var out []string
	for line := range strings.Lines(text) {
		if line = strings.TrimRight(line, " \r\n"); line != "" {
			out = append(out, line)
		}
	}
	return out
}

// background runs a command on a host until the test ends. Its output goes to a file.
func background(t *testing.T, h *testbed.Host, log string, env []string, argv ...string) {
	t.Helper()
	out, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	cmd := h.Command(t.Context(), argv...)
	cmd.Env = append(cmd.Env, env...)
	cmd.Stdout, cmd.Stderr = out, out
	if err := h.StartOn(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // Ignore the error, which only reports that the process was killed.
	})
}

// inside sends an HTTP request or a UDP datagram from inside a container.
func inside(h *testbed.Host, container string, question ...string) (webapp.Report, error) {
	r := h.Exec(context.Background(), nil, container, append([]string{"webapp"}, question...)...)
	if err := r.Err(); err != nil {
		return webapp.Report{}, err
	}
	var rep webapp.Report
	if err := json.Unmarshal([]byte(r.Stdout), &rep); err != nil {
		return webapp.Report{}, fmt.Errorf("decode %q: %w", r.Stdout, err)
	}
	return rep, nil
}

// inspect inspects a container directly through the Docker Engine.
func inspect(t testing.TB, h *testbed.Host, id string) container.InspectResponse {
	t.Helper()
	c, err := h.Engine()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	info, err := c.ContainerInspect(context.Background(), id)
	if err != nil {
		t.Fatal(err)
	}
	return info
}

// loadInterval is the default interval between the requests of a load generator on one kind of connection.
const loadInterval = 10 * time.Millisecond

// load is a load generator that sends HTTP requests continuously.
type load struct {
	stop     context.CancelFunc
	wait     sync.WaitGroup
	interval time.Duration // The interval is loadInterval if this is zero.

	mu     sync.Mutex
	asked  int
	failed []error
	seen   map[string]int // The number of responses, keyed by the version of the app that responded.
}

// startLoad requests a URL continuously, over new and keep-alive connections and over both IPv4 and IPv6,
// until the load generator is stopped or the test ends.
func startLoad(t testing.TB, from *testbed.Host, page string) *load {
	return startLoadEvery(t, from, page, loadInterval)
}

// startLoadEvery is like startLoad, with the given interval between the requests of each kind of connection.
func startLoadEvery(t testing.TB, from *testbed.Host, page string, interval time.Duration) *load {
	ctx, stop := context.WithCancel(t.Context())
	l := &load{stop: stop, interval: interval, seen: map[string]int{}}
	for _, keep := range []bool{false, true} {
		for _, page := range []string{page, byIPv6(page)} {
			transport := &http.Transport{DialContext: from.Dial, DisableKeepAlives: !keep}
			l.wait.Go(func() {
				defer transport.CloseIdleConnections()
				l.run(ctx, &http.Client{Transport: transport, Timeout: 10 * time.Second}, page)
			})
		}
	}
	t.Cleanup(func() { l.end() })
	return l
}

// byIPv6 returns the URL of the same page at the host's IPv6 address.
func byIPv6(page string) string {
	scheme, rest, _ := strings.Cut(page, "://")
	host, port, _ := strings.Cut(rest, ":")
	return scheme + "://[" + testbed.IPv6Of(netip.MustParseAddr(host)).String() + "]:" + port
}

func (l *load) run(ctx context.Context, c *http.Client, page string) {
	tick := time.NewTicker(cmp.Or(l.interval, loadInterval))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		version, err := ask(c, page)
		l.mu.Lock()
		l.asked++
		l.seen[version]++
		if err != nil {
			l.failed = append(l.failed, fmt.Errorf("%s: %w", time.Now().Format("15:04:05.000"), err))
		}
		l.mu.Unlock()
	}
}

func ask(c *http.Client, page string) (version string, err error) {
	resp, err := c.Get(page)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return "", err
	}
	if resp.StatusCode != http.StatusOK {
		return "", errors.New(resp.Status)
	}
	return resp.Header.Get("X-Version"), nil
}

// met returns a condition that is true once a task of the given version has responded.
func (l *load) met(version string) func() error {
	return func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.seen[version] == 0 {
			return fmt.Errorf("%d requests, by version: %v; none by %s", l.asked, l.seen, version)
		}
		return nil
	}
}

func (l *load) end() {
	l.stop()
	l.wait.Wait()
}

// unharmed stops the load generator and fails the test if a request failed. It returns the number of
// responses per app version.
func (l *load) unharmed(t testing.TB) map[string]int {
	t.Helper()
	l.end()
	if len(l.failed) > 0 {
		t.Errorf("%d of %d requests failed; the first: %v", len(l.failed), l.asked, l.failed[0])
	}
	if l.asked < 20 {
		t.Errorf("only %d requests: this shows nothing", l.asked)
	}
	t.Logf("%d requests, by version: %v", l.asked, l.seen)
	return l.seen
}
