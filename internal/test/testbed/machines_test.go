package testbed

import (
	"errors"
	"os"
	"strings"
	"testing"
)

// TestMachineReboots reboots one of two machines.
func TestMachineReboots(t *testing.T) {
	if os.Getenv("SHOAL_PACKAGES") == "" {
		t.Skip("installs Debian: make test-packages")
	}
	debian, err := MakeSystem(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, machines := StartMachines(t, 2, debian)
	m, other := machines[0], machines[1]
	sh := func(h *Host, script string) string {
		t.Helper()
		return strings.TrimSpace(Must(t, h.Run(t.Context(), "/bin/sh", "-euc", script)))
	}

	// Before anything reboots, make sure that the machine is isolated from the real machine.
	for _, namespace := range []string{"pid", "mnt", "net"} {
		own, err := os.Readlink("/proc/self/ns/" + namespace)
		if err != nil {
			t.Fatal(err)
		}
		if inside := sh(m, "readlink /proc/self/ns/"+namespace+" /proc/1/ns/"+namespace); strings.Contains(inside, own) {
			t.Fatalf("the machine shares the namespace %s with the real machine", own)
		}
	}
	sh(m, "systemd-detect-virt --container; test ! -f /proc/sysrq-trigger")

	before, err := m.BootID()
	if err != nil {
		t.Fatal(err)
	}
	id := sh(m, "cat /etc/machine-id")
	sh(other, "touch /run/kept")
	sh(m, "touch /run/lost /root/kept; ip link add lost type bridge; nft add table ip lost; ip rule add table 77")
	m.Run(t.Context(), "/bin/systemctl", "reboot") // the shutdown may kill the command
	Eventually(t, systemStart, func() error {
		if now, err := m.BootID(); err != nil || now == before {
			return errors.New("the machine has no new boot ID")
		}
		return m.Booted(t.Context())
	})
	sh(other, "test -e /run/kept")
	sh(m, "test -e /root/kept; docker -H unix:///run/docker.sock ps; systemctl is-active ssh")
	if left := sh(m, "ls /run; ip link; nft list tables; ip rule"); strings.Contains(left, "lost") || strings.Contains(left, "lookup 77") {
		t.Errorf("state has survived the reboot:\n%s", left)
	}
	if now := sh(m, "cat /etc/machine-id"); now != id {
		t.Errorf("the machine ID has changed from %s to %s", id, now)
	}
}
