//go:build vm

package vm

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestKernels runs the story on each kernel that SHOAL_VM_KERNELS names, one guest at a time.
func TestKernels(t *testing.T) {
	chosen, err := Kernels(os.Getenv("SHOAL_VM_KERNELS"))
	if err != nil {
		t.Fatal(err)
	}
	for _, kernel := range chosen {
		t.Run(kernel.Version, func(t *testing.T) {
			s := start(t, kernel)
			// Each step builds on the earlier ones.
			for _, step := range []struct {
				name string
				run  func(*testing.T)
			}{
				{"published port", s.publishedPort},
				{"limit and metrics", s.limitAndMetrics},
				{"update", s.update},
				{"two nodes", s.twoNodes},
				{"power cut", s.powerCut},
			} {
				if !t.Run(step.name, step.run) {
					return
				}
			}
		})
	}
}

// story is a cluster of two nodes. The guest is the only manager, so no other disk has the cluster's state.
// The peer is first a client, and then also a worker.
type story struct {
	guest *Guest
	peer  *testbed.Host
}

// start boots a guest with the test images.
func start(t *testing.T, kernel Kernel) *story {
	source, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	binary := testbed.Binary(t)
	peer := testbed.Start(t, 1, testbed.WithBinary(binary)).Host(0)
	guest, err := New(t.Context(), Config{Kernel: kernel, Peer: peer, Dir: t.TempDir(), Source: source, Shoal: binary})
	if err != nil {
		t.Fatal(err)
	}
	s := &story{guest: guest, peer: peer}
	t.Cleanup(func() { s.finish(t) })
	s.boot(t)

	release := s.must(t, "uname -r")
	t.Logf("Linux %s", release)
	if !strings.HasPrefix(release, kernel.Version+".") {
		t.Fatalf("the guest runs Linux %s, want %s", release, kernel.Version)
	}
	// The engine does not sync all files of an image, and the images must survive the power cut.
	s.must(t, "docker load --input /images.tar && sync")
	return s
}

func (s *story) boot(t *testing.T) {
	t.Helper()
	began := time.Now()
	err := s.guest.Boot(t.Context())
	// Under emulation, the guest's kernel can hang while it mounts the disk. This is rare, and says nothing about shoal.
	if errors.Is(err, ErrBootHangs) {
		t.Logf("booting once more: %v", err)
		err = s.guest.Boot(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("booted in %s", time.Since(began).Round(time.Second))
}

// finish stops the guest. If the test failed, it first adds the guest's journal to the testbed's logs, and
// keeps the guest running for as long as SHOAL_VM_KEEP says.
func (s *story) finish(t *testing.T) {
	defer s.guest.CutPower()
	if !t.Failed() {
		return
	}
	journal, err := s.guest.Run("journalctl --boot --no-pager --lines 400")
	if err == nil {
		err = os.WriteFile(filepath.Join(s.peer.LogDir(), "guest-journal.log"), []byte(journal+"\n"), 0o644)
	}
	if err != nil {
		t.Logf("cannot save the guest's journal: %v", err)
	}
	if keep := os.Getenv("SHOAL_VM_KEEP"); keep != "" && s.guest.qemu != nil {
		pause, err := time.ParseDuration(keep)
		if err != nil {
			t.Fatalf("SHOAL_VM_KEEP: %v", err)
		}
		s.guest.Disconnect()
		t.Logf("the guest keeps running for %s; to run commands in it: socat - UNIX-CONNECT:%s", pause, s.guest.Socket())
		select {
		case <-time.After(pause):
		case <-s.guest.exited:
		}
	}
}

// must runs a line of shell commands in the guest, and returns its output. If it fails, the test fails.
func (s *story) must(t *testing.T, line string) string {
	t.Helper()
	out, err := s.guest.Run(line)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// eventually waits until check returns nil. It pauses after each failure, because the checks would
// otherwise take the guest's only processor away from the work that they wait for.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	testbed.Eventually(t, Timeout, func() error {
		err := check()
		if err != nil {
			time.Sleep(2 * time.Second)
		}
		return err
	})
}
