package runner

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// ForTest builds the simulation, and returns a runner for a test that plays stories. Such a test runs only on request,
// because the build compiles the whole program again.
func ForTest(t testing.TB) Runner {
	t.Helper()
	testenv.Need(t, testenv.Request, Namespaces)
	r := Runner{Binary: filepath.Join(t.TempDir(), "simulated"), CPULimit: 3 * time.Minute}
	if err := Build(t.Context(), r.Binary, ""); err != nil {
		t.Fatal(err)
	}
	return r
}

// Namespaces is the requirement of tests that use a Runner. Some distributions forbid user namespaces.
func Namespaces() error {
	cmd := exec.Command("/bin/sh", "-c", ":")
	cmd.SysProcAttr = sandbox()
	return testenv.Available("root or user namespaces", cmd.Run())()
}
