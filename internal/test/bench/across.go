package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// These are the ports of the network paths that the cross-host benchmark compares. The service ports are
// published on every node, and HAProxy listens on the remaining ports.
const (
	nearPort = 8080
	farPort  = 8081
	userPort = 8082
	taskPort = 8083 // port of the service whose task is behind HAProxy

	haproxyPort     = 8084
	haproxyTaskPort = 8085
)

// bulk is the size in bytes of a response in the throughput measurement.
const bulk = 4 << 20

// across compares network paths to a server that runs on a different host than the host that the client
// connects to. The paths include the routing mesh and alternatives to it.
func across(ctx context.Context, l *lab) error {
	return withMany(ctx, l, 1, 2, func(m *many) (err error) {
		a := &crossing{many: m, entry: m.hosts[0], user: m.hosts[1], server: m.hosts[2]}
		defer func() { err = errors.Join(err, a.close(context.WithoutCancel(ctx))) }()
		if err := a.prepare(ctx); err != nil {
			return err
		}
		for _, kind := range []struct {
			name, path string
			flags      []string
			columns    []string
			read       func(string) ([]float64, error)
		}{
			{"connections kept alive", "", nil, []string{"requests/s", "p99 ms"}, parseLoad},
			{"a connection for each request", "", []string{"-H", "Connection: close"}, []string{"requests/s", "p99 ms"}, parseLoad},
			{"responses of 4 MiB", "bytes?n=" + strconv.Itoa(bulk), []string{"-c", "4"}, []string{"MB/s"}, parseTransfer},
		} {
			subjects := a.subjects(func(ctx context.Context, page string) ([]float64, error) {
				if err := a.forgetConnections(ctx); err != nil {
					return nil, err
				}
				return wrkFor(ctx, m.bed.Client(), page+kind.path, kind.flags, kind.read)
			})
			if err := takeTurns(ctx, l.rounds, subjects); err != nil {
				return err
			}
			printTable(os.Stdout, fmt.Sprintf("Ways to a server on another host, %s (%d rounds)", kind.name, l.rounds), kind.columns, subjects)
		}
		return nil
	})
}

// crossing is a cluster with a client that reaches servers on one host over several network paths. Each path
// has its own server; see the type ways.
type crossing struct {
	*many
	ways
	entry  *testbed.Host // the host that the client connects to
	user   *testbed.Host // another host that the client connects to, which uses the userspace data plane
	server *testbed.Host // the host that runs all servers

	direct, tunnel, haproxy, haproxyTask string // URL of the server for each network path
}

func (a *crossing) subjects(load func(ctx context.Context, page string) ([]float64, error)) []*subject {
	to := func(name, page string) *subject {
		return &subject{name: name, measure: func(ctx context.Context) ([]float64, error) { return load(ctx, page) }}
	}
	mesh := func(h *testbed.Host, port int) string { return fmt.Sprintf("http://%s:%d/", h.IP, port) }
	return []*subject{
		to("direct, routed", a.direct),
		to("direct, through another host and a plain VXLAN", a.tunnel),
		to("mesh, the server's own host", mesh(a.server, nearPort)),
		to("mesh, another host", mesh(a.entry, farPort)),
		to("HAProxy on another host", a.haproxy),
		to("HAProxy on another host, to a task", a.haproxyTask),
		to("userspace plane on another host", mesh(a.user, userPort)),
	}
}

func (a *crossing) prepare(ctx context.Context) error {
	for _, h := range append(a.bed.Hosts(), a.bed.Client()) {
		if err := manyPorts(ctx, h); err != nil {
			return err
		}
	}
	if err := a.user.StopShoal(ctx); err != nil {
		return err
	}
	if err := a.user.StartShoal(ctx, "--data-plane", "proxy"); err != nil {
		return err
	}
	if err := a.whole(ctx, 1); err != nil {
		return err
	}
	var last string
	for _, port := range []uint32{nearPort, farPort, userPort, taskPort} {
		spec := publish(webService(1), port)
		spec.Name += strconv.Itoa(int(port))
		last = spec.Name
		spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==" + a.server.Name}}
		if err := createService(ctx, a.apis[a.entry], spec); err != nil {
			return err
		}
	}
	engine, err := a.server.Engine()
	if err != nil {
		return err
	}
	a.later(func(context.Context) error { return engine.Close() })
	var plain [3]string
	for i := range plain {
		if plain[i], err = a.run(ctx, engine, nil); err != nil {
			return err
		}
		// Add a firewall exception, because the Docker engine drops packets that other hosts send directly to
		// a container.
		if err := a.server.Run(ctx, "iptables", "-w", "-I", "DOCKER-USER", "-d", plain[i], "-j", "ACCEPT").Err(); err != nil {
			return err
		}
	}
	a.direct, a.tunnel = "http://"+plain[0]+"/", "http://"+plain[1]+"/"
	task, err := taskAddress(ctx, a.apis[a.entry], last)
	if err != nil {
		return err
	}
	if err := a.bed.Client().Run(ctx, "ip", "route", "add", plain[0], "via", a.server.IP.String()).Err(); err != nil {
		return err
	}
	if err := a.bareTunnel(ctx, plain[1]); err != nil {
		return err
	}
	if err := a.entry.Run(ctx, "ip", "route", "add", plain[2], "via", a.server.IP.String()).Err(); err != nil {
		return err
	}
	if a.haproxy, err = a.startHAProxy(ctx, a.entry, haproxyPort, plain[2]); err != nil {
		return err
	}
	// HAProxy reaches the task through the overlay network, as the userspace data plane does.
	if a.haproxyTask, err = a.startHAProxy(ctx, a.user, haproxyTaskPort, task); err != nil {
		return err
	}
	return a.reachable(ctx)
}

// bareTunnel routes the client's packets to a container through the entry host and a VXLAN device like the
// overlay network's device, without any firewall rules. The container's responses take the same route back.
func (a *crossing) bareTunnel(ctx context.Context, container string) error {
	// The client's route uses the MTU of the tunnel, as it would after path MTU discovery.
	const dev, table, tunnelMTU = "bare", "77", "1450"
	client := a.bed.Client()
	for i, h := range []*testbed.Host{a.entry, a.server} {
		other := []*testbed.Host{a.server, a.entry}[i]
		for _, argv := range [][]string{
			{"ip", "link", "add", dev, "type", "vxlan", "id", "77", "dstport", "7789", "local", h.IP.String(), "remote", other.IP.String(), "nolearning"},
			{"ip", "addr", "add", fmt.Sprintf("192.0.2.%d/30", i+1), "dev", dev},
			{"ip", "link", "set", dev, "up"},
			{"sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.conf." + dev + ".rp_filter=0"},
			{"iptables", "-w", "-I", "FORWARD", "-i", dev, "-j", "ACCEPT"},
			{"iptables", "-w", "-I", "FORWARD", "-o", dev, "-j", "ACCEPT"},
		} {
			if err := h.Run(ctx, argv...).Err(); err != nil {
				return err
			}
		}
	}
	for _, step := range []struct {
		on   *testbed.Host
		argv []string
	}{
		{client, []string{"ip", "route", "add", container, "via", a.entry.IP.String(), "mtu", tunnelMTU}},
		{a.entry, []string{"ip", "route", "add", container, "via", "192.0.2.2", "dev", dev}},
		{a.server, []string{"ip", "route", "add", client.IP.String(), "via", "192.0.2.1", "dev", dev, "table", table}},
		{a.server, []string{"ip", "rule", "add", "from", container, "lookup", table}},
	} {
		if err := step.on.Run(ctx, step.argv...).Err(); err != nil {
			return err
		}
	}
	return nil
}

// startHAProxy starts HAProxy to forward TCP connections from a host to a container, as an alternative to the
// routing mesh.
func (a *crossing) startHAProxy(ctx context.Context, on *testbed.Host, port int, container string) (page string, err error) {
	file := filepath.Join(a.bed.Dir(), fmt.Sprintf("haproxy%d.cfg", port))
	conf := fmt.Sprintf(`global
  maxconn 4000
defaults
  mode tcp
  timeout connect 5s
  timeout client 60s
  timeout server 60s
  option splice-auto
listen web
  bind :%d
  server one %s:80
`, port, container)
	if err := os.WriteFile(file, []byte(conf), 0o644); err != nil {
		return "", err
	}
	cmd := on.Command(ctx, "haproxy", "-db", "-f", file)
	if err := on.StartOn(cmd); err != nil {
		return "", err
	}
	a.later(func(context.Context) error {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // the error only reports that the process was killed
		return nil
	})
	return fmt.Sprintf("http://%s:%d/", on.IP, port), nil
}

// reachable waits until the server of every network path responds.
func (a *crossing) reachable(ctx context.Context) error {
	for _, s := range a.subjects(func(ctx context.Context, page string) ([]float64, error) {
		return nil, testbed.Poll(ctx, convergence, func() error {
			_, err := a.bed.Client().Get(page)
			return err
		})
	}) {
		if _, err := s.measure(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// forgetConnections flushes the conntrack table on every host; see lab.forgetConnections.
func (a *crossing) forgetConnections(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, h := range a.hosts {
		g.Go(func() error { return h.Run(ctx, "conntrack", "-F").Err() })
	}
	return g.Wait()
}

var transfer = regexp.MustCompile(`Transfer/sec:\s+([0-9.]+)(KB|MB|GB)`)

// parseTransfer reads the throughput from wrk's output, in MB (2^20 bytes) per
// second.
func parseTransfer(said string) ([]float64, error) {
	if failed := failures.FindString(said); failed != "" {
		return nil, errors.New(failed)
	}
	m := transfer.FindStringSubmatch(said)
	if m == nil {
		return nil, fmt.Errorf("wrk said:\n%s", said)
	}
	n, err := strconv.ParseFloat(m[1], 64)
	return []float64{n * map[string]float64{"KB": 1.0 / 1024, "MB": 1, "GB": 1024}[m[2]]}, err
}
