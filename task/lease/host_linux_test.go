package lease

import (
	"bytes"
	"os"
	"syscall"
	"testing"
	"time"
)

// TestOtherBoot checks that leases from an earlier boot are ignored. If /run is on a disk, their times would
// otherwise lie far in the future.
func TestOtherBoot(t *testing.T) {
	h := Host{Dir: t.TempDir()}
	l := Lease{Stop: h.Now() + time.Hour, Kill: h.Now() + time.Hour, Container: "c"}
	if err := h.Put("db", l); err != nil {
		t.Fatal(err)
	}
	if err := h.Open("db"); err != nil {
		t.Fatal(err)
	}
	if _, watching := NewWatchdog(h).Round(); !watching || !h.IsOpen("db") {
		t.Fatal("the lease has ended too early")
	}
	text, _ := os.ReadFile(h.path("db" + leaseSuffix))
	boot, _ := bootID()
	if err := os.WriteFile(h.path("db"+leaseSuffix), bytes.Replace(text, []byte(boot), []byte("earlier"), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, watching := NewWatchdog(h).Round(); watching || h.IsOpen("db") {
		t.Error("the lease has outlived a boot")
	}
}

func TestOnlyWholeIDs(t *testing.T) {
	for _, id := range []string{"", "/", "0"} {
		if inContainer(os.Getpid(), id) {
			t.Errorf("this process is in container %q", id)
		}
	}
}

func TestSignalNumber(t *testing.T) {
	for name, want := range map[string]syscall.Signal{
		"": syscall.SIGTERM, "SIGINT": syscall.SIGINT, "quit": syscall.SIGQUIT, "10": 10, "SIGRTMIN+3": 37, "RTMAX-1": 63, "RTMIN": 34,
	} {
		if got := signalNumber(name); got != want {
			t.Errorf("%q is %d, want %d", name, got, want)
		}
	}
}
