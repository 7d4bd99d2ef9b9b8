package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// These experiments compare the reverse proxies in what browsers do: HTTP/2, compressed pages and WebSockets.

// withRouters starts all proxies in front of one task. shoal's route serves HTTP and HTTPS, and has the given further labels.
func (l *lab) withRouters(ctx context.Context, others []rival, labels map[string]string, compare func([]router) error) (err error) {
	w := &ways{}
	defer func() { err = errors.Join(err, w.close(context.WithoutCancel(ctx))) }()
	labels["shoal.http"] = "traefik"
	labels["traefik.http.routers.bench.rule"] = "Host(`" + routed + "`)"
	labels["traefik.http.services.bench.loadbalancer.server.port"] = "80"
	task, err := l.route(ctx, w, "site", taskPort, labels)
	if err != nil {
		return err
	}
	routers, err := l.startRouters(ctx, w, others, task, []string{routed}, 0)
	if err != nil {
		return err
	}
	for _, r := range routers {
		if err := testbed.Poll(ctx, convergence, func() error { return l.fetch(ctx, r, "", "-o", "/dev/null").Err() }); err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
	}
	return compare(routers)
}

func (l *lab) fetch(ctx context.Context, r router, page string, flags ...string) testbed.Result {
	url := fmt.Sprintf("http://%s:%d/%s", l.shoal.IP, r.plain, page)
	return l.client.Run(ctx, append([]string{"curl", "-fsS", "-H", "Host: " + routed, url}, flags...)...)
}

// http2 fetches 1 KB over 16 connections with four streams each.
func http2(ctx context.Context, l *lab) error {
	return l.withRouters(ctx, rivals(), map[string]string{}, func(routers []router) error {
		var subjects []*subject
		for _, r := range routers {
			subjects = append(subjects, &subject{name: r.name, measure: func(ctx context.Context) ([]float64, error) { return l.h2load(ctx, r) }})
		}
		if err := takeTurns(ctx, l.rounds, subjects); err != nil {
			return err
		}
		title := fmt.Sprintf("HTTP routers, 1 KB over HTTP/2 and TLS (%d rounds)", l.rounds)
		printTable(os.Stdout, title, []string{"requests/s", "p99 ms", "CPU us/request"}, subjects)
		return nil
	})
}

// h2load returns the requests per second, the 99th percentile of their latency, and the proxy's CPU time for each.
func (l *lab) h2load(ctx context.Context, r router) ([]float64, error) {
	log := filepath.Join(l.client.Dir(), "h2load.log")
	defer func() { _ = os.Remove(log) }()
	before, beforeErr := l.shoal.CPUTime(r.is)
	said, loadErr := runLoad(ctx, l.client, "h2load", "-c", "16", "-m", "4", "-D", loadTime.String(), "--log-file", log,
		"--connect-to", fmt.Sprintf("%s:%d", l.shoal.IP, r.tls), fmt.Sprintf("https://%s:%d/bytes?n=1024", routed, r.tls))
	after, afterErr := l.shoal.CPUTime(r.is)
	lines, readErr := os.ReadFile(log)
	if err := errors.Join(loadErr, beforeErr, afterErr, readErr); err != nil {
		return nil, err
	}
	var latencies []float64
	for line := range strings.Lines(string(lines)) {
		var start, status, microseconds int64
		if _, err := fmt.Sscan(line, &start, &status, &microseconds); err != nil || status != http.StatusOK {
			return nil, fmt.Errorf("h2load has logged the request %q", line)
		}
		latencies = append(latencies, float64(microseconds)/1000)
	}
	if len(latencies) == 0 || !strings.Contains(said, "Application protocol: h2") || !strings.Contains(said, "X25519") {
		return nil, fmt.Errorf("h2load said:\n%s", said)
	}
	slices.Sort(latencies)
	requests := float64(len(latencies))
	return []float64{requests / loadTime.Seconds(), latencies[len(latencies)*99/100], float64((after - before).Microseconds()) / requests}, nil
}

// compressed fetches 100 KB of HTML with gzip. The reference is the fastest level of nginx whose result is no larger than
// shoal's, so it prints the sizes of several levels.
func compressed(ctx context.Context, l *lab) error {
	var others []rival
	for i, level := range []int{4, 3, 2} {
		others = append(others, nginx("nginx, level "+strconv.Itoa(level), 8094+i, sixHeaders+" gzip on; gzip_comp_level "+strconv.Itoa(level)+";", ""))
	}
	labels := map[string]string{"traefik.http.routers.bench.middlewares": "gzip", "traefik.http.middlewares.gzip.compress": "true"}
	const accept = "Accept-Encoding: gzip"
	return l.withRouters(ctx, others, labels, func(routers []router) error {
		for i, r := range routers {
			size := l.fetch(ctx, r, "page", "-H", accept, "-o", "/dev/null", "-w", "%{size_download}")
			if err := size.Err(); err != nil {
				return err
			}
			routers[i].name += " (" + size.Stdout + " bytes)"
		}
		return l.compareRouters(ctx, routers, "100 KB of HTML with gzip", "page", routed, false, []string{"-c", "8", "-H", accept})
	})
}

// idleSockets returns 10,000, or fewer if the machine limits open files. A proxy needs two files for each WebSocket, and
// keeps some in reserve.
func idleSockets() int {
	const wanted = 10_000
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return wanted
	}
	return int(min(wanted, limit.Max/8*3))
}

// webSockets measures how much memory each proxy takes for idle WebSockets, each of which has carried one message.
func webSockets(ctx context.Context, l *lab) error {
	others := rivals()
	others[0] = nginx("nginx", others[0].port, sixHeaders, "")
	others[0].files["nginx.conf"] = strings.NewReplacer(
		`Connection "";`, "Connection upgrade; proxy_set_header Upgrade $http_upgrade; proxy_read_timeout 1h;",
		"worker_connections 4096", "worker_connections 32768", "daemon off;", "daemon off; worker_rlimit_nofile 32768;",
	).Replace(others[0].files["nginx.conf"])
	return l.withRouters(ctx, others, map[string]string{}, func(routers []router) error {
		var subjects []*subject
		for _, r := range routers {
			subjects = append(subjects, &subject{name: r.name, measure: func(ctx context.Context) ([]float64, error) { return l.holdSockets(ctx, r) }})
		}
		if err := countTurns(ctx, 1, subjects); err != nil { // A second round would find the memory of the first.
			return err
		}
		printTable(os.Stdout, fmt.Sprintf("HTTP routers, %d idle WebSockets", idleSockets()), []string{"PSS MB", "anonymous MB"}, subjects)
		return nil
	})
}

func (l *lab) holdSockets(ctx context.Context, r router) ([]float64, error) {
	if err := errors.Join(manyPorts(ctx, l.shoal), l.forgetConnections(ctx)); err != nil {
		return nil, err
	}
	for range idleSockets() {
		conn, err := l.client.Dial(ctx, "tcp", fmt.Sprintf("%s:%d", l.shoal.IP, r.plain))
		if err != nil {
			return nil, err
		}
		defer func() { _ = conn.Close() }()
		if err := openSocket(conn); err != nil {
			return nil, err
		}
	}
	pids, err := l.shoal.PIDs(r.is)
	if err := errors.Join(err, pause(ctx, 3*time.Second)); err != nil {
		return nil, err
	}
	return memoryOf(r.name, pids...).measure(ctx)
}

func openSocket(conn net.Conn) error {
	_ = conn.SetDeadline(time.Now().Add(patience))
	_, _ = io.WriteString(conn, "GET /upgrade HTTP/1.1\r\nHost: "+routed+"\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	in := bufio.NewReader(conn)
	resp, err := http.ReadResponse(in, nil)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusSwitchingProtocols {
		return fmt.Errorf("the upgrade has status %s", resp.Status)
	}
	_, _ = io.WriteString(conn, "hello\n")
	_, err = in.ReadString('\n')
	return err
}
