package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/bind"
	"github.com/shoal-cluster/shoal/internal/test/pebble"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// dnsBed is a testbed whose client runs an ACME server, and BIND as the name server of shop.test and as the resolver.
type dnsBed struct {
	*testbed.Bed
	t      *testing.T
	dir    string
	server netip.AddrPort
	roots  *x509.CertPool
}

// newDNSBed delegates the challenges of apps.shop.test to the last host, to which www.shop.test also resolves.
// The domain wrong.shop.test resolves to no node.
func newDNSBed(t *testing.T, managers, workers int) *dnsBed {
	authority := pebble.Binary(t)
	b := &dnsBed{Bed: swarmOf(t, managers, workers), t: t, dir: t.TempDir(), roots: x509.NewCertPool()}
	outside, ip := b.Client(), b.Client().IP.String()
	b.server = netip.MustParseAddrPort(ip + ":53")
	last := b.Host(managers + workers - 1).IP
	records := fmt.Sprintf("@ NS ns1\nns1 A %s\n*.apps A %s\n_acme-challenge.apps NS ns.apps\nwww A %[2]s\nwrong A 127.0.0.1", ip, last)
	named := bind.Server{Address: b.server, Records: records, Recursive: true}
	background(t, outside, filepath.Join(outside.LogDir(), "named.log"), nil, named.Command(t)...)
	for _, h := range b.Hosts() {
		if err := os.WriteFile(filepath.Join(h.Dir(), "etc/resolv.conf"), []byte("nameserver "+ip+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	cert, key := selfSigned(t, ip)
	root := b.write("cert.pem", string(cert))
	config, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": "0.0.0.0:14000", "managementListenAddress": "0.0.0.0:15000", "keyAlgorithm": "ecdsa",
		"httpPort": 80, "tlsPort": 443,
		"certificate": root, "privateKey": b.write("key.pem", string(key)), "retryAfter": map[string]int{"authz": 1, "order": 1},
	}})
	if err != nil {
		t.Fatal(err)
	}
	background(t, outside, filepath.Join(outside.LogDir(), "pebble.log"), []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0"},
		authority, "-config", b.write("config.json", string(config)), "-dnsserver", b.server.String())
	testbed.Eventually(t, patience, func() error {
		return errors.Join(reach(outside, ip+":14000"), reach(outside, ip+":53"), b.trustAuthority())
	})
	testbed.Must(t, b.Host(0).Shoal("swarm", "update", "--acme-url", "https://"+ip+":14000/dir", "--acme-root", root,
		"--acme-email", "admin@shop.test"))
	return b
}

func (b *dnsBed) write(name, text string) string {
	path := filepath.Join(b.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		b.t.Fatal(err)
	}
	return path
}

func (b *dnsBed) trustAuthority() error {
	transport := &http.Transport{DialContext: b.Client().Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	response, err := (&http.Client{Timeout: patience, Transport: transport}).Get(fmt.Sprintf("https://%s:15000/roots/0", b.Client().IP))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	root, err := io.ReadAll(response.Body)
	b.roots.AppendCertsFromPEM(root)
	return err
}

// awaitHTTPS waits until a manager has the certificate for a route, and serves a host with it.
func (b *dnsBed) awaitHTTPS(manager *testbed.Host, route, host string) {
	b.t.Helper()
	testbed.Eventually(b.t, 3*patience, func() error {
		list := manager.Shoal("http", "ls", "--format", "{{.Rule}} {{.Certificate}} {{.Problem}}").Stdout
		if !strings.Contains(list, "`"+route+"`) authority") {
			return errors.New(list)
		}
		_, err := ask(browser(b.t, b.Client(), manager, b.roots, false), "https://"+host+"/")
		return err
	})
}

// awaitPort waits until a host's port 53 is open or closed.
func (b *dnsBed) awaitPort(h *testbed.Host, open bool) {
	b.t.Helper()
	testbed.Eventually(b.t, patience, func() error {
		if err := reach(b.Client(), h.IP.String()+":53"); (err == nil) != open {
			return fmt.Errorf("port 53 of %s should be open: %t; connecting returns %v", h.Name, open, err)
		}
		return nil
	})
}

// holdDNSPort occupies UDP port 53 on one IP address of a host.
func (b *dnsBed) holdDNSPort(h *testbed.Host, ip string) (conn net.PacketConn) {
	err := h.OnNetwork(func() (err error) {
		conn, err = net.ListenPacket("udp4", ip+":53")
		return err
	})
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// dnsChallenges gets certificates with all three methods. A worker answers the delegated challenge.
func dnsChallenges(t *testing.T, b *dnsBed) {
	manager, worker := b.Host(0), b.Host(1)
	b.holdDNSPort(worker, "127.0.0.53") // as systemd-resolved does
	create(t, manager, "--name", "web", "--http", "*.apps.shop.test,*.lab.shop.test", testbed.WebV1)
	const missing = "_acme-challenge.lab.shop.test."
	shown(t, func() testbed.Result { return manager.Shoal("http", "ls") }, missing)
	shown(t, func() testbed.Result { return manager.Shoal("service", "explain", "web") }, missing)
	b.awaitHTTPS(manager, "*.apps.shop.test", "any.apps.shop.test")
	b.awaitPort(worker, false)
	contains(t, manager.Shoal("doctor").Stdout, missing)

	setKey := func(key string) testbed.Result {
		return manager.Shoal("dns-provider", "set", "--server", b.server.String(), "--secret-file", b.write("key", key),
			"lab.shop.test", "rfc2136")
	}
	testbed.Must(t, setKey(bind.Key))
	refused(t, setKey("hmac-sha256:other:"+bind.Secret), "was not changed", "rejects the TSIG key")
	testbed.Must(t, manager.Shoal("dns-provider", "set", "--wildcard", "--command", bind.UpdateScript(t, b.server),
		"--secret-file", b.write("dns.env", bind.Environment), "vpn.shop.test", "exec"))
	stack := b.write("stack.yml", fmt.Sprintf(
		"services: {web: {image: %q, deploy: {update_config: {monitor: 1ms}, labels: {shoal.http: vpn.shop.test}}}}", testbed.WebV1))
	contains(t, manager.Shoal("stack", "plan", "--resolve-image", "never", "-c", stack, "shop").Stdout, "with a DNS challenge (exec)")
	testbed.Must(t, manager.Shoal("stack", "deploy", "--resolve-image", "never", "--preview", "pr-1", "--allow", "public", "-c", stack, "shop"))
	b.awaitHTTPS(manager, "*.lab.shop.test", "any.lab.shop.test")
	b.awaitHTTPS(manager, "pr-1.vpn.shop.test", "pr-1.vpn.shop.test")
	contains(t, manager.Shoal("http", "ls").Stdout, "(*.vpn.shop.test)")
}

// TestDNSChallengesUnderFaults occupies port 53, and then kills the leader while the nodes serve a challenge.
func TestDNSChallengesUnderFaults(t *testing.T) {
	if os.Getenv("SHOAL_SOAK") == "" {
		t.Skip("waits for the backoff of an interrupted order; set SHOAL_SOAK=1")
	}
	t.Parallel()
	b := newDNSBed(t, 3, 0)
	leader, follower := b.Host(0), b.Host(2)
	other := b.holdDNSPort(follower, follower.IP.String())
	testbed.Must(t, follower.Shoal("dns-provider", "set", "--delay", "15s", "apps.shop.test", "delegation"))
	create(t, follower, "--name", "web", "--http", "*.apps.shop.test", testbed.WebV1)
	shown(t, func() testbed.Result { return follower.Shoal("http", "ls") }, "node "+follower.Name, "address already in use")
	contains(t, follower.Shoal("doctor").Stdout, "_acme-challenge.apps.shop.test.")
	_ = other.Close()
	shown(t, func() testbed.Result { return follower.Shoal("http", "ls") }, "is being ordered")
	b.awaitPort(follower, true)
	contains(t, follower.Shoal("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}").Stdout, leader.Name+" Leader")
	if err := leader.KillShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.awaitPort(follower, false)
	b.awaitHTTPS(follower, "*.apps.shop.test", "any.apps.shop.test")
}
