package proxy

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb"
)

// kernelStep is a fake kernel data plane. It calls a function whenever the rules would change.
type kernelStep func()

func (k kernelStep) Apply(context.Context, lb.Change) error { k(); return nil }
func (kernelStep) Clear(context.Context) error              { return nil }
func (kernelStep) Differs() (string, error)                 { return "", nil }

// TestToIPv4 moves a port from the kernel to userspace and back, and turns the PROXY protocol on and off in between.
func TestToIPv4(t *testing.T) {
	published, target := free(t), free(t)
	startTask(t, "127.0.0.2", int(target), echo("task"))
	m := newMesh(zaptest.NewLogger(t), func(p lb.Port) bool { return p.ProxyProtocol })
	var openAtKernelStep bool
	m.WithIPv6(m.BesideIPv6(kernelStep(func() { openAtKernelStep = m.Holds("tcp", published) }))...)
	runPlane(t, m)
	for i, step := range []struct{ ipv4Only, header, open, openMeanwhile bool }{
		{},
		{ipv4Only: true, open: true, openMeanwhile: true},
		{ipv4Only: true, header: true, open: true, openMeanwhile: true},
		{ipv4Only: true, open: true, openMeanwhile: true},
		{openMeanwhile: true},
	} {
		s := state("tcp", published, target, step.header, "127.0.0.2")
		s.Node.Features = []api.Feature{api.FeatureIPv6}
		s.Networks["ing"].IPv6 = netip.MustParsePrefix("fd00:1::/96")
		b := &s.Endpoints["web"].Backends[0]
		b.Networks[0].Dual = true
		if step.ipv4Only {
			b.IPv4Only = []api.SocketPort{{Protocol: "tcp", Number: target}}
		}
		if err := m.Set(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		var answer string
		if c, err := net.Dial("tcp6", fmt.Sprintf("[::1]:%d", published)); err == nil {
			_ = c.SetDeadline(time.Now().Add(10 * time.Second))
			answer, _ = bufio.NewReader(c).ReadString('\n')
			c.Close()
		}
		if (answer == "task\n") != step.open || openAtKernelStep != step.openMeanwhile {
			t.Errorf("step %d, %+v: answer %q, open while the kernel's rules changed: %t", i, step, answer, openAtKernelStep)
		}
	}
}

func TestClientIsServedWhileItsPortMovesToTheKernel(t *testing.T) {
	published, target := free(t), free(t)
	startTask(t, "127.0.0.2", int(target), echo("task"))
	m := newMesh(zaptest.NewLogger(t), func(lb.Port) bool { return false })
	var last net.Conn
	m.WithIPv6(m.BesideIPv6(kernelStep(func() {
		c, err := net.Dial("tcp6", fmt.Sprintf("[::1]:%d", published))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		last = c
	}))...)
	runPlane(t, m)
	for _, ipv4Only := range [][]api.SocketPort{{{Protocol: "tcp", Number: target}}, nil} {
		s := state("tcp", published, target, false, "127.0.0.2")
		s.Node.Features = []api.Feature{api.FeatureIPv6}
		s.Networks["ing"].IPv6 = netip.MustParsePrefix("fd00:1::/96")
		b := &s.Endpoints["web"].Backends[0]
		b.Networks[0].Dual = true
		b.IPv4Only = ipv4Only
		if err := m.Set(t.Context(), s); err != nil {
			t.Fatal(err)
		}
	}
	_ = last.SetDeadline(time.Now().Add(10 * time.Second))
	if answer, err := bufio.NewReader(last).ReadString('\n'); answer != "task\n" {
		t.Errorf("the last client of the socket got %q, %v", answer, err)
	}
}
