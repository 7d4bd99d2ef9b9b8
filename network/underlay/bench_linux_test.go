package underlay

import (
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// servePlain runs unmodified wireguard-go with the given configuration.
func servePlain(config string) error {
	dev := must(tun.CreateTUN("plain", MTU))
	if err := device.NewDevice(dev, conn.NewDefaultBind(), device.NewLogger(device.LogLevelError, "")).IpcSet(config); err != nil {
		return err
	}
	fmt.Println()
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGTERM)
	<-end
	return nil
}

func startPlain(b *testing.B, n, other *node, number int) {
	key := other.Private.PublicKey()
	cmd := exec.Command(must(os.Executable()), "plain", fmt.Sprintf("private_key=%x\nlisten_port=51820\npublic_key=%x\nendpoint=%s:51820\nallowed_ip=10.1.0.0/24\n", n.Private[:], key[:], other.host.IP))
	ready := must(cmd.StdoutPipe())
	check(b, n.host.OnNetwork(cmd.Start))
	b.Cleanup(func() { _, _ = cmd.Process.Signal(syscall.SIGTERM), cmd.Wait() })
	must(ready.Read(make([]byte, 1)))
	testbed.Must(b, n.host.Run(b.Context(), "sh", "-ec", fmt.Sprintf("ip address add 10.1.0.%d/24 dev plain; ip link set plain up", number)))
}

// BenchmarkThroughput compares the throughput of one TCP connection through shoal's underlay device and
// through unmodified wireguard-go. It measures both directly between the hosts and inside a VXLAN tunnel, as
// used between tasks. It reports the medians of five rounds of one second each.
func BenchmarkThroughput(b *testing.B) {
	bed := testbed.Start(b, 4, testbed.WithoutEngines())
	testbed.Behind(b, testbed.Symmetric, bed.Host(2))
	testbed.Behind(b, testbed.Symmetric, bed.Host(3))
	all := nodes(b, bed.Host(0), bed.Host(1), bed.Host(2), bed.Host(3))
	set(b, all...)
	for i, n := range all[:2] {
		startPlain(b, n, all[1-i], i+1)
		testbed.Must(b, n.host.Run(b.Context(), "sh", "-ec", fmt.Sprintf(`i=2; for net in 10.1.0 198.19.0; do
			ip link add v$i type vxlan id $i dstport 4789 local $net.%d remote $net.%d noudpcsum
			ip link set v$i mtu %d up; ip address add 10.$i.0.%[1]d/24 dev v$i; i=3; done`, i+1, 2-i, MTU-50)))
	}
	ways := []struct {
		name, addr string
		from, to   int
	}{
		{"hosts/wireguard-go", "10.1.0.2", 0, 1},
		{"hosts/shoal", "198.19.0.2", 0, 1},
		{"hosts/shoal-relayed", "198.19.0.4", 2, 3},
		{"tasks/wireguard-go", "10.2.0.2", 0, 1},
		{"tasks/shoal", "10.3.0.2", 0, 1},
	}
	rates, data := map[string][]float64{}, make([]byte, 1<<18)
	for b.Loop() {
		for range 5 {
			for _, w := range ways {
				near, far := connect(b, all[w.from].host, all[w.to].host, netip.MustParseAddr(w.addr))
				go func() {
					for err := error(nil); err == nil; {
						_, err = near.Write(data)
					}
				}()
				check(b, far.SetDeadline(time.Now().Add(time.Second)))
				n, _ := io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{far}, make([]byte, 1<<18))
				_, _ = near.Close(), far.Close()
				rates[w.name] = append(rates[w.name], float64(n)*8/1e6)
			}
		}
	}
	for name, all := range rates {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], name+"-Mbit/s")
	}
}
