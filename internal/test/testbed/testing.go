package testbed

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// LogsEnv is the environment variable that sets the directory for the logs of failed tests.
const LogsEnv = "SHOAL_TESTBED_LOGS"

// ShoalEnv is the environment variable that sets the shoal binary to test. If it is unset, the tests build a binary.
const ShoalEnv = "SHOAL_BIN"

// These are the programs that all test hosts need, and those that hosts with an engine need too.
var (
	hostPrograms   = testenv.Programs("ip", "nft")
	enginePrograms = testenv.Programs("dockerd", "docker", "iptables", "/usr/bin/busybox")
)

// beds counts the testbeds of this process to give them unique names, because a test may start several.
var beds atomic.Int32

// webImage is the test image, built once for all testbeds of this process.
var webImage = sync.OnceValues(func() (Image, error) {
	ctx := context.Background() // not the first test's context, because other tests use the image too
	root, err := moduleRoot(ctx)
	if err != nil {
		return Image{}, err
	}
	return BuildImage(ctx, root)
})

// ownReexec builds the reexec files once per process. The result is nil if the build failed, for example
// without a C compiler. Engines then re-execute themselves as usual.
var ownReexec = sync.OnceValues(func() (*reexec, error) {
	ctx := context.Background()
	root, err := moduleRoot(ctx)
	if err != nil {
		return nil, err
	}
	return buildReexec(ctx, root)
})

type options struct {
	shoal  bool
	binary string
	flags  []string
	images bool
	bare   bool

	engines []string
}

// Option changes what Start does.
type Option func(*options)

// WithoutShoal makes Start skip the shoal daemons.
func WithoutShoal() Option { return func(o *options) { o.shoal = false } }

// WithBinary makes the hosts run the given shoal binary instead of the binary under test.
func WithBinary(path string) Option { return func(o *options) { o.binary = path } }

// WithFlags adds flags for `shoal daemon`.
func WithFlags(flags ...string) Option { return func(o *options) { o.flags = flags } }

// WithoutImages makes Start skip importing the test images.
func WithoutImages() Option { return func(o *options) { o.images = false } }

// WithEngines chooses the engine of each host, as Config.Engines does. The hosts get no test images, because preloaded
// images suit only one kind of engine: use AddImages.
func WithEngines(dirs ...string) Option {
	return func(o *options) { o.engines, o.images = dirs, false }
}

// WithoutEngines makes Start create hosts that only have a network, without engines or shoal daemons.
func WithoutEngines() Option { return func(o *options) { *o = options{bare: true} } }

// Start creates n hosts for a test. Each host has an engine with the test images, and a shoal daemon that has
// not joined a swarm yet. The hosts are removed when the test ends. If the test failed, the end of every log
// is printed, and the full logs are saved. The test runs only on request, and as root: see testenv.Request.
func Start(t testing.TB, n int, opts ...Option) *Bed {
	t.Helper()
	testenv.Need(t, testenv.Request, testenv.Root, hostPrograms)
	o := options{shoal: true, images: true}
	for _, opt := range opts {
		opt(&o)
	}
	if !o.bare {
		testenv.Need(t, enginePrograms)
	}
	ctx := t.Context()
	log := zaptest.NewLogger(t)
	if err := Sweep(ctx, log); err != nil {
		t.Fatal(err)
	}
	shoal := o.binary
	if o.shoal && shoal == "" {
		shoal = Binary(t)
	}
	bed, err := New(Config{
		Name:  fmt.Sprintf("t%d-%d", os.Getpid(), beds.Add(1)),
		Hosts: n,
		Shoal: shoal,
		Owner: os.Getpid(),
		Log:   log,

		Engines: o.engines,
	})
	if err != nil {
		t.Fatal(err)
	}
	// A test's first TempDir registers the cleanup of all its temporary directories. Cleanups run in reverse order,
	// so this call keeps the directories until no container can write to them any more.
	t.TempDir()
	t.Cleanup(func() { bed.finish(t) })
	bed.savesCPU = true
	bed.measuresShoal = measuresShoal(t)
	bed.bare = o.bare
	if o.shoal { // tests without shoal use the unmodified engine
		if bed.reexec, err = ownReexec(); err != nil {
			log.Warn("engines start themselves for each container, which takes long", zap.Error(err))
		}
	}
	if o.images {
		bed.images = webFiles.Load()
	}
	if err := bed.Up(ctx); err != nil {
		t.Fatal(err)
	}
	if o.images && bed.images == nil {
		if err := bed.importFirst(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if o.shoal {
		if err := bed.StartShoal(ctx, o.flags...); err != nil {
			t.Fatal(err)
		}
	}
	return bed
}

// importFirst imports the test images, and saves them for later testbeds of this process.
func (b *Bed) importFirst(ctx context.Context) error {
	img, err := webImage()
	if err != nil {
		return err
	}
	if err := b.importWeb(ctx, img); err != nil {
		return err
	}
	files, err := b.hosts[0].saveImages()
	if err == nil && files != nil {
		webFiles.Store(&files)
	}
	return err
}

// Behind moves hosts behind a NAT router, into a new site with the subnet 192.168.1.0/24.
func Behind(t testing.TB, nat NAT, hosts ...*Host) *Site {
	t.Helper()
	bed := hosts[0].bed
	site, err := bed.AddSite(t.Context(), SiteConfig{Name: fmt.Sprintf("site%d", len(bed.sites)+1), NAT: nat}, hosts...)
	if err != nil {
		t.Fatal(err)
	}
	return site
}

// AddImages imports the test images on a host that was started without them.
func AddImages(t testing.TB, h *Host) {
	t.Helper()
	img, err := webImage()
	if err == nil {
		err = h.ImportWeb(t.Context(), img)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// StartEngine creates one host with an empty engine and nothing else, for tests
// that need an engine and must never use the machine's own.
func StartEngine(t testing.TB) *Host {
	t.Helper()
	return Start(t, 1, WithoutShoal(), WithoutImages()).Host(0)
}

// StartShoal starts the daemon on every host.
func (b *Bed) StartShoal(ctx context.Context, flags ...string) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, h := range b.hosts {
		group.Go(func() error { return h.StartShoal(ctx, flags...) })
	}
	return group.Wait()
}

// finish removes a test's testbed. The test's context has already been canceled at that point.
func (b *Bed) finish(t testing.TB) {
	ctx := context.WithoutCancel(t.Context())
	b.failOnRaces(t)
	if t.Failed() {
		for _, h := range append([]*Host{b.client}, b.hosts...) {
			if logs := h.TailLogs(40); logs != "" {
				t.Logf("end of the logs:\n%s", logs)
			}
		}
		dir := filepath.Join(logsDir(), unsafeInPaths.ReplaceAllString(t.Name(), "_"), time.Now().Format("150405.000"))
		if err := b.SaveLogs(dir); err != nil {
			t.Error(err)
		} else {
			t.Logf("whole logs: %s", dir)
		}
	}
	if err := b.Down(ctx); err != nil {
		t.Error(err)
	}
}

var unsafeInPaths = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

func logsDir() string {
	if dir := os.Getenv(LogsEnv); dir != "" {
		return dir
	}
	return filepath.Join(os.TempDir(), "shoal-testbed-logs")
}

// Binary returns the path of the shoal binary to test: the binary that ShoalEnv names, or else a binary built
// for this test. Repeated builds are cheap thanks to Go's build cache.
func Binary(t testing.TB) string {
	t.Helper()
	testenv.Need(t, testenv.Request)
	if path := os.Getenv(ShoalEnv); path != "" {
		abs, err := filepath.Abs(path)
		if err != nil {
			t.Fatal(err)
		}
		return abs
	}
	path := filepath.Join(t.TempDir(), "shoal")
	root, err := moduleRoot(t.Context())
	if err == nil {
		err = goBuild(t.Context(), root, path, ".")
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// moduleRoot returns the directory of this module's go.mod.
func moduleRoot(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(out))), nil
}

// eventually is the initial interval at which a test polls a condition. Most conditions start a process,
// which keeps a CPU busy for 80 ms.
const eventually = 150 * time.Millisecond

// Eventually waits until cond returns nil. If that takes longer than within,
// the test fails with cond's last error.
func Eventually(t testing.TB, within time.Duration, cond func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	if err := poll(ctx, eventually, pauseAfterFailure(cond)); err != nil {
		t.Fatalf("not within %s: %v", within, err)
	}
}

// pauseAfterFailure returns a condition that pauses after each failure for twice as long as the failed call took, and for
// a second at most. A condition that starts a process would otherwise use a third of a processor.
func pauseAfterFailure(cond func() error) func() error {
	return func() error {
		called := time.Now()
		err := cond()
		if err != nil {
			time.Sleep(min(2*time.Since(called), time.Second))
		}
		return err
	}
}

// Must returns a command's standard output. If the command failed, the test
// fails.
func Must(t testing.TB, r Result) string {
	t.Helper()
	if err := r.Err(); err != nil {
		t.Fatal(err)
	}
	return r.Stdout
}
