//go:build linux

package plugin

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// send writes a call to the driver's socket, and returns a function that reads the status and the body of the response.
func send(t *testing.T, socket, name, body string) (response func() string) {
	t.Helper()
	c, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(c, "POST /%s HTTP/1.1\r\nHost: plugin\r\nContent-Length: %d\r\n\r\n%s", name, len(body), body)
	return func() string {
		defer c.Close()
		res, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(res.Body)
		return fmt.Sprint(res.StatusCode, " ", strings.TrimSpace(string(text)))
	}
}

func TestStandIn(t *testing.T) {
	p := newPlugin(t, t.TempDir())
	defer StandIn(p.socket, p.spec)()
	if _, err := net.Dial("unix", p.socket); err == nil {
		t.Fatal("there is a stand-in on a host that is in no cluster")
	}
	if err := p.writeSpec(); err != nil {
		t.Fatal(err)
	}
	defer StandIn(p.socket, p.spec)()

	waiting := send(t, p.socket, "NetworkDriver.CreateNetwork", `{"NetworkID":"e1","Options":{"com.docker.network.generic":{"com.shoal.network.id":"n1"}}}`)
	if got := send(t, p.socket, "Plugin.Activate", "")(); got != `503 {"Err":"the shoal daemon is not running"}` {
		t.Errorf("Activate: %s", got)
	}
	link := netkit.HostIface("stopping")
	run(t, "ip link add "+link+" type veth")
	if got := send(t, p.socket, "NetworkDriver.Leave", `{"EndpointID":"stopping"}`)(); got != "200 {}" || linkExists(link) {
		t.Errorf("Leave: %s; the interface exists: %v", got, linkExists(link))
	}

	if err := p.Listen(); err != nil {
		t.Fatalf("the stand-in does not give way to a daemon: %v", err)
	}
	defer p.ln.Close()
	go func() { _ = http.Serve(p.ln, p.handler()) }()
	got := waiting()
	if n, _ := p.records.network("e1"); got != "200 {}" || n.ID != "n1" {
		t.Errorf("the call that waited for the daemon: %s, %+v", got, n)
	}
}
