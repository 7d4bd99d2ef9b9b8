//go:build linux

package meshtest

import (
	"fmt"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestNodes tries every path into a cluster: from each kind of client, through each node, to a task on each
// node. The task must see the client's IP address.
func TestNodes(t *testing.T) {
	eachVersion(t, func(t *testing.T, v version) {
		t.Run("plain", func(t *testing.T) { everyWay(t, v, ingress) })
		t.Run("encrypted", func(t *testing.T) {
			everyWay(t, v, func(n *api.Network) { ingress(n); encrypted(n) })
		})
	})
}

func everyWay(t *testing.T, v version, kind func(*api.Network)) {
	b := newBedOf(t, v, 3)
	b.network("ing", "10.0.0.0/24", kind)
	tasks := map[*node]*task{}
	for i, n := range b.nodes {
		name := fmt.Sprintf("web%d", i+1)
		tasks[n] = b.run(n, "ing", fmt.Sprintf("10.0.0.%d/24", 11+i), name)
		b.service(fmt.Sprintf("s%d", i+1), "ing", fmt.Sprintf("10.0.0.%d", 101+i), uint16(8081+i), name)
	}
	b.sync()
	for i, home := range b.nodes {
		port, name := 8081+i, fmt.Sprintf("web%d ", i+1)
		for _, proto := range []string{"tcp", "udp"} {
			for j, hit := range b.nodes {
				at := hit.at(port)
				t.Run(fmt.Sprintf("%s task on %s by %s", proto, home.id, hit.id), func(t *testing.T) {
					hit.want(b.client, proto, at, name+clientAddr)
					own := hit.addr.String()
					if i != j {
						own = "@" + own
					}
					hit.want(hit.ns, proto, at, name+own)
					hit.want(hit.ns, proto, fmt.Sprintf("127.0.0.1:%d", port), name+"@"+hit.addr.String())
					for k, from := range b.nodes {
						// Connect to another host's published port, both from a host and from a task. Other
						// hosts see the task's traffic as coming from the task's host.
						seen := from.addr.String()
						if from == home && from != hit {
							// the source IP address is rewritten, because a host drops incoming packets that
							// have its own IP address as the source
							seen = hit.addr.String()
							if v == ipv6 {
								seen = "@" + from.addr.String() // with IPv6, the client's host handles these connections itself
							}
						}
						if from != hit {
							hit.want(from.ns, proto, at, name+seen)
							hit.want(tasks[from], proto, at, name+seen)
							continue
						}
						own := fmt.Sprintf("10.0.0.%d", 11+k)
						if i == j {
							own = "169.254.1.1" // the task connects to itself (hairpin)
						}
						hit.want(tasks[from], proto, at, name+own)
					}
					from := fmt.Sprintf("10.0.0.%d", 11+j)
					direct := fmt.Sprintf("10.0.0.%d:80", 11+i)
					if i == j {
						from = "169.254.1.1"
					} else {
						hit.want(tasks[hit], proto, direct, name+from)
					}
					hit.want(tasks[hit], proto, fmt.Sprintf("10.0.0.%d:80", 101+i), name+from)
				})
			}
		}
	}
}

// TestOwnTask checks that a host can reach its own task through another node's published port, even if no
// network card recomputes the checksums.
func TestOwnTask(t *testing.T) {
	eachVersion(t, func(t *testing.T, v version) {
		for name, kind := range map[string]func(*api.Network){
			"plain": ingress, "encrypted": func(n *api.Network) { ingress(n); encrypted(n) },
		} {
			t.Run(name, func(t *testing.T) {
				b := newBedOf(t, v, 2)
				home, hit := b.nodes[0], b.nodes[1]
				home.ns.Must(func() error { return noChecksums("eth0") })
				b.network("ing", "10.0.0.0/24", kind)
				web := b.run(home, "ing", "10.0.0.11/24", "web")
				b.service("s", "ing", "10.0.0.101", 8081, "web")
				b.sync()
				seen := hit.addr.String()
				if v == ipv6 {
					seen = "@" + home.addr.String()
				}
				for _, proto := range []string{"tcp", "udp"} {
					hit.want(home.ns, proto, hit.at(8081), "web "+seen)
					hit.want(web, proto, hit.at(8081), "web "+seen)
				}
			})
		}
	})
}

// noChecksums disables transmit checksum offload on an interface, so that the kernel computes the checksums itself.
func noChecksums(iface string) error {
	s, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(s)
	off := struct{ command, value uint32 }{command: unix.ETHTOOL_STXCSUM}
	req := struct {
		name [unix.IFNAMSIZ]byte
		data unsafe.Pointer
		_    [16]byte
	}{data: unsafe.Pointer(&off)}
	copy(req.name[:], iface)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(s), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&req))); errno != 0 {
		return fmt.Errorf("turn off checksum offload of %s: %w", iface, errno)
	}
	return nil
}
