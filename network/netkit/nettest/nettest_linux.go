// Package nettest isolates tests in network namespaces. The test process itself runs in a new namespace, and
// creates more namespaces to simulate other hosts and containers.
package nettest

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// inside is the environment variable that marks a test process that already runs in its own network namespace.
const inside = "SHOAL_NETTEST"

// Main runs a package's tests in a new network namespace, with the loopback interface up. Main does not
// return, so TestMain must call it last. Without root, the tests run in the machine's namespace, so each test that
// uses the kernel must need Namespace.
func Main(m *testing.M) {
	IsolatePorts()
	os.Exit(m.Run())
}

// Namespace is the requirement of tests that change the network namespace of their process. It includes the programs
// with which tests inspect and damage the kernel's state.
func Namespace() error {
	if err := testenv.Root(); err != nil {
		return err
	}
	if os.Getenv(inside) == "" {
		return errors.New("a TestMain that calls nettest.Main")
	}
	return testenv.Programs("ip", "nft", "iptables", "ip6tables", "conntrack")()
}

// IsolatePorts is for a TestMain whose tests choose a free port and listen on it later. It moves the tests to a new
// network namespace, where no other process can take the port meanwhile. Without root, it does nothing.
func IsolatePorts() {
	if os.Getenv(inside) != "" || testenv.Root() == nil {
		enterNamespace()
	}
}

// enterNamespace starts the test binary again in a new network namespace, and returns only in that process.
func enterNamespace() {
	if os.Getenv(inside) == "" {
		os.Exit(rerun())
	}
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bring up loopback:", err)
		os.Exit(1)
	}
}

func rerun() int {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		if cmd.ProcessState != nil {
			return cmd.ProcessState.ExitCode()
		}
		fmt.Fprintln(os.Stderr, "run in a network namespace:", err)
		return 1
	}
	return 0
}

// NS is an additional network namespace that simulates a client's host or a container.
type NS struct {
	t  testing.TB
	fd netns.NsHandle
}

// NewNS creates a network namespace that is removed after the test.
func NewNS(t testing.TB) *NS {
	t.Helper()
	testenv.Need(t, testenv.Root)
	ns := &NS{t: t}
	if err := netkit.OnOwnThread(func() (err error) {
		if ns.fd, err = netns.New(); err != nil {
			return err
		}
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		return netlink.LinkSetUp(lo)
	}); err != nil {
		t.Fatalf("new network namespace: %v", err)
	}
	t.Cleanup(func() { _ = ns.fd.Close() })
	return ns
}

// Here returns the test's own network namespace, for helpers that accept any namespace.
func Here(t testing.TB) *NS {
	t.Helper()
	testenv.Need(t, Namespace)
	fd, err := netns.Get()
	if err != nil {
		t.Fatalf("own network namespace: %v", err)
	}
	t.Cleanup(func() { _ = fd.Close() })
	return &NS{t: t, fd: fd}
}

// Path returns the file system path of the network namespace, like the path that the Docker engine reports
// for a container's namespace.
func (ns *NS) Path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.fd) }

// Do runs f inside the network namespace. Sockets that f opens stay in that namespace.
func (ns *NS) Do(f func() error) error {
	return netkit.OnOwnThread(func() error {
		if err := netns.Set(ns.fd); err != nil {
			return err
		}
		return f()
	})
}

// Must calls Do, and fails the test on an error.
func (ns *NS) Must(f func() error) {
	ns.t.Helper()
	if err := ns.Do(f); err != nil {
		ns.t.Fatal(err)
	}
}

// Take moves an interface into the network namespace, renames the interface, and gives it an IP address and
// routes. The Docker engine does the same with the container's end of a veth pair.
func (ns *NS) Take(iface, name string, addr netip.Prefix, routes ...*netlink.Route) {
	ns.t.Helper()
	ns.TakeFrom(nil, iface, name, addr, routes...)
}

// TakeFrom is like Take, but moves the interface from a network namespace other than the test's own.
func (ns *NS) TakeFrom(from *NS, iface, name string, addr netip.Prefix, routes ...*netlink.Route) {
	ns.t.Helper()
	move := func() error {
		link, err := netlink.LinkByName(iface)
		if err == nil {
			err = netlink.LinkSetNsFd(link, int(ns.fd))
		}
		return err
	}
	err := error(nil)
	if from == nil {
		err = move()
	} else {
		err = from.Do(move)
	}
	if err != nil {
		ns.t.Fatalf("move %s: %v", iface, err)
	}
	ns.Must(func() error {
		link, err := netlink.LinkByName(iface)
		if err != nil {
			return err
		}
		if err := netlink.LinkSetName(link, name); err != nil {
			return err
		}
		if err := netlink.AddrAdd(link, address(addr)); err != nil {
			return err
		}
		if err := netlink.LinkSetUp(link); err != nil {
			return err
		}
		for _, r := range routes {
			r.LinkIndex = link.Attrs().Index
			if err := netlink.RouteAdd(r); err != nil {
				return fmt.Errorf("route %s: %w", r, err)
			}
		}
		return nil
	})
}

// address returns an interface address that is usable immediately. For IPv6, it disables duplicate address
// detection, which takes the kernel a second.
func address(p netip.Prefix) *netlink.Addr {
	a := &netlink.Addr{IPNet: netkit.IPNet(p)}
	if p.Addr().Is6() {
		a.Flags = unix.IFA_F_NODAD
	}
	return a
}

// Connect links the test's own network namespace and ns with a veth pair. The parameters here and there are
// the IP addresses of the two ends. The default route of ns goes through the veth pair.
func (ns *NS) Connect(iface string, here, there netip.Prefix) {
	ns.t.Helper()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = iface
	veth := &netlink.Veth{LinkAttrs: attrs, PeerName: iface + "p"}
	err := netlink.LinkAdd(veth)
	if err == nil {
		err = netlink.AddrAdd(veth, address(here))
	}
	if err == nil {
		err = netlink.LinkSetUp(veth)
	}
	if err != nil {
		ns.t.Fatalf("cable %s: %v", iface, err)
	}
	ns.t.Cleanup(func() { _ = netlink.LinkDel(veth) })
	ns.Take(iface+"p", "eth0", there, &netlink.Route{Gw: here.Addr().AsSlice()})
}

// Switch creates a Linux bridge in the test's own network namespace.
func Switch(t testing.TB, name string) {
	t.Helper()
	testenv.Need(t, Namespace)
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	br := &netlink.Bridge{LinkAttrs: attrs}
	err := netlink.LinkAdd(br)
	if err == nil {
		err = netlink.LinkSetUp(br)
	}
	if err != nil {
		t.Fatalf("switch %s: %v", name, err)
	}
	t.Cleanup(func() { _ = netlink.LinkDel(br) })
}

// Plug connects ns to a Linux bridge with a veth pair, and sets the IP address and MTU of the new interface.
func (ns *NS) Plug(bridge, cable string, addr netip.Prefix, mtu int) {
	ns.t.Helper()
	br, err := netlink.LinkByName(bridge)
	if err != nil {
		ns.t.Fatalf("switch %s: %v", bridge, err)
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.MasterIndex = cable, mtu, br.Attrs().Index
	veth := &netlink.Veth{LinkAttrs: attrs, PeerName: cable + "p", PeerMTU: uint32(mtu)}
	if err = netlink.LinkAdd(veth); err == nil {
		err = netlink.LinkSetUp(veth)
	}
	if err != nil {
		ns.t.Fatalf("cable %s: %v", cable, err)
	}
	ns.t.Cleanup(func() { _ = netlink.LinkDel(veth) })
	ns.Take(cable+"p", "eth0", addr)
}

// version returns the IP version of a listen address: "6" if the address starts with a bracket, and otherwise "4".
func version(addr string) string {
	if addr[0] == '[' {
		return "6"
	}
	return "4"
}

// Listen opens a TCP listener inside the network namespace.
func (ns *NS) Listen(addr string) net.Listener {
	ns.t.Helper()
	var ln net.Listener
	ns.Must(func() (err error) { ln, err = net.Listen("tcp"+version(addr), addr); return err })
	ns.t.Cleanup(func() { _ = ln.Close() })
	return ln
}

// ListenUDP opens a UDP socket inside the network namespace.
func (ns *NS) ListenUDP(addr string) net.PacketConn {
	ns.t.Helper()
	var c net.PacketConn
	ns.Must(func() (err error) { c, err = net.ListenPacket("udp"+version(addr), addr); return err })
	ns.t.Cleanup(func() { _ = c.Close() })
	return c
}
