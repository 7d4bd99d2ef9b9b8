package nettest

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// child is the environment variable that marks a process that Parallel has started for a single test.
const child = "SHOAL_NETTEST_CHILD"

// Parallel runs a top-level test in parallel with other tests, in a child process with a new network
// namespace. Tests that set up the process's own namespace cannot share a process, and most of their time is
// spent waiting for the kernel or for packets that must not arrive. The package's TestMain must call Main.
func Parallel(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	testenv.Need(t, Namespace)
	if os.Getenv(child) != "" {
		test(t)
		return
	}
	t.Parallel()
	// The kernel sends the parent-death signal when the thread that started the child exits. Locking the
	// thread keeps other goroutines from taking it into another namespace, after which it would exit.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd := exec.Command("/proc/self/exe", childFlags(t)...)
	cmd.Env = append(os.Environ(), child+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	cmd.WaitDelay = 10 * time.Second // A process that the test has left behind may keep the output open.
	out, err := cmd.CombinedOutput()
	ended := func(result string) bool { return strings.Contains(string(out), "--- "+result+": "+t.Name()+" (") }
	switch {
	case err != nil:
		t.Fatalf("the test's process failed: %v\n%s", err, out)
	case ended("SKIP"):
		t.Skipf("\n%s", out)
	case ended("PASS"):
		t.Logf("\n%s", out)
	default:
		t.Fatalf("the test's process did not run the test:\n%s", out)
	}
}

// childFlags returns the flags that make the test binary run only the given test, with the subtests that the
// user has selected.
func childFlags(t *testing.T) []string {
	run := "^" + regexp.QuoteMeta(t.Name()) + "$"
	if _, subtests, ok := strings.Cut(flag.Lookup("test.run").Value.String(), "/"); ok {
		run += "/" + subtests
	}
	flags := []string{"-test.v", "-test.run=" + run, "-test.skip=" + flag.Lookup("test.skip").Value.String(), fmt.Sprint("-test.short=", testing.Short())}
	if deadline, ok := t.Deadline(); ok {
		// The child times out first, so that its goroutines are shown.
		flags = append(flags, fmt.Sprint("-test.timeout=", time.Until(deadline)*9/10))
	}
	return flags
}
