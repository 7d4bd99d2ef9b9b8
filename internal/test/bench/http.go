package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	tlsOffset  = 100 // offset between a competing proxy's plain HTTP port and its TLS port
	manyOffset = 10  // offset between the ports of a proxy with one route and the same proxy with manyRoutes routes
	manyRoutes = 5000
)

// routed is the host name that all compared reverse proxies route to the same task.
const routed = "bench.test"

// router is one of the reverse proxies that the httpRoutes benchmark compares.
type router struct {
	name       string
	plain, tls int // the ports for plain HTTP and for TLS
	is         func(argv []string) bool
}

// smallRequests compares the built-in reverse proxy with the others in the most common case: wrk fetches 1 KB over 64
// connections that are kept alive. All proxies write an access log. They share the processors with the client and the
// task, so the requests per second also depend on these two; the CPU time is that of the proxy alone.
func smallRequests(ctx context.Context, l *lab) (err error) {
	w := &ways{}
	defer func() { err = errors.Join(err, w.close(context.WithoutCancel(ctx))) }()
	task, err := l.route(ctx, w, "small", taskPort, map[string]string{"shoal.http": routed, "shoal.http.tls": "off"})
	if err != nil {
		return err
	}
	routers, err := l.startRouters(ctx, w, append(rivals(), nginxVariants()...), task, []string{routed}, 0)
	if err != nil {
		return err
	}
	return l.compareRouters(ctx, routers, "1 KB, connections kept alive", "bytes?n=1024", routed, false, []string{"-c", "64"})
}

// httpRoutes compares shoal's built-in reverse proxy with other reverse proxies. All proxies run on the same
// host and in front of the same task.
func httpRoutes(ctx context.Context, l *lab) (err error) {
	w := &ways{}
	defer func() { err = errors.Join(err, w.close(context.WithoutCancel(ctx))) }()
	for _, h := range []*testbed.Host{l.client, l.shoal} {
		if err := manyPorts(ctx, h); err != nil {
			return err
		}
	}
	one, many := []string{routed}, make([]string, manyRoutes)
	for i := range many {
		many[i] = fmt.Sprintf("r%d.%s", i, routed)
	}
	// Create a route that serves both HTTP and HTTPS, as the other reverse proxies do.
	task, err := l.route(ctx, w, "routed", taskPort, map[string]string{
		"shoal.http": "traefik", "traefik.http.routers.bench.rule": "Host(`" + routed + "`)", "traefik.http.services.bench.loadbalancer.server.port": "80",
	})
	if err != nil {
		return err
	}
	routers, err := l.startRouters(ctx, w, rivals(), task, one, 0)
	if err != nil {
		return err
	}
	for _, kind := range []struct {
		name, page string
		tls        bool
		flags      []string
	}{
		{"1 KB, a connection for each request", "bytes?n=1024", false, []string{"-c", "64", "-H", "Connection: close"}},
		{"1 KB over TLS, connections kept alive", "bytes?n=1024", true, []string{"-c", "64"}},
		{"1 KB over TLS, a resumed connection for each request", "bytes?n=1024", true, []string{"-c", "64", "-H", "Connection: close"}},
		{"1 MB, connections kept alive", "bytes?n=1048576", false, []string{"-c", "8"}},
	} {
		if err := l.compareRouters(ctx, routers, kind.name, kind.page, one[0], kind.tls, kind.flags); err != nil {
			return err
		}
	}
	if task, err = l.route(ctx, w, "many", taskPort+1, map[string]string{"shoal.http": strings.Join(many, ", "), "shoal.http.tls": "off"}); err != nil {
		return err
	}
	if routers, err = l.startRouters(ctx, w, rivals(), task, many, manyOffset); err != nil {
		return err
	}
	return l.compareRouters(
		ctx,
		routers,
		fmt.Sprintf("1 KB, connections kept alive, %d routes", manyRoutes),
		"bytes?n=1024",
		many[manyRoutes/2],
		false,
		[]string{"-c", "64"},
	)
}

// route starts a service with labels that define reverse proxy routes, and returns the IP address of the
// service's task. The API shows the task's IP address only if the service has a published port.
func (l *lab) route(ctx context.Context, w *ways, name string, port uint32, labels map[string]string) (task string, err error) {
	shoal, err := l.shoal.API()
	if err != nil {
		return "", err
	}
	w.later(func(context.Context) error { return shoal.Close() })
	engine, err := l.shoal.Engine()
	if err != nil {
		return "", err
	}
	w.later(func(context.Context) error { return engine.Close() })
	spec := publish(webService(1), port)
	spec.Name, spec.Labels = name, labels
	w.later(func(ctx context.Context) error { return removeService(ctx, shoal, engine, name) })
	if err := createService(ctx, shoal, spec); err != nil {
		return "", err
	}
	return taskAddress(ctx, shoal, name)
}

// startRouters starts the competing reverse proxies that are installed. The hosts parameter lists the host
// names of their routes.
func (l *lab) startRouters(ctx context.Context, w *ways, others []rival, task string, hosts []string, offset int) ([]router, error) {
	var routers []router
	for _, r := range others {
		if _, err := exec.LookPath(r.program); err != nil {
			fmt.Printf("%s is left out: %v\n", r.name, err)
			continue
		}
		dir, err := os.MkdirTemp("", "shoal-bench")
		if err != nil {
			return nil, err
		}
		w.later(func(context.Context) error { return os.RemoveAll(dir) })
		if err := exec.CommandContext(ctx, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2",
			"-subj", "/CN="+routed, "-keyout", filepath.Join(dir, "key.pem"), "-out", filepath.Join(dir, "cert.pem")).Run(); err != nil {
			return nil, fmt.Errorf("make a certificate with openssl: %w", err)
		}
		r.port += offset
		if err := r.start(ctx, l.shoal, dir, task, hosts, w); err != nil {
			return nil, fmt.Errorf("%s: %w", r.name, err)
		}
		routers = append(routers, router{r.name, r.port, r.port + tlsOffset, r.is})
	}
	// The first proxy, which is nginx, is the reference of the ratios.
	return append(routers, router{"shoal", 80, 443, testbed.IsRouter}), nil
}

// clientTLS is an OpenSSL configuration that leaves the proxies no choice of the key exchange or the cipher. With the
// machine's configuration, a client may offer P-384 first, which is much slower, and which only some proxies accept.
const clientTLS = `openssl_conf = init
[init]
ssl_conf = ssl
[ssl]
system_default = client
[client]
MinProtocol = TLSv1.3
Groups = X25519
Ciphersuites = TLS_AES_128_GCM_SHA256
`

// runLoad runs a load generator with the settings of clientTLS, and returns its output.
func runLoad(ctx context.Context, from *testbed.Host, argv ...string) (string, error) {
	config := filepath.Join(from.Dir(), "openssl.cnf")
	if err := os.WriteFile(config, []byte(clientTLS), 0o644); err != nil {
		return "", err
	}
	result := from.Run(ctx, append([]string{"env", "OPENSSL_CONF=" + config}, argv...)...)
	return result.Stdout, result.Err()
}

// compareRouters measures all reverse proxies with one kind of request.
func (l *lab) compareRouters(ctx context.Context, routers []router, name, page, host string, tls bool, flags []string) error {
	var subjects []*subject
	for _, r := range routers {
		url := fmt.Sprintf("http://%s:%d/%s", l.shoal.IP, r.plain, page)
		if tls {
			url = fmt.Sprintf("https://%s:%d/%s", l.shoal.IP, r.tls, page)
		}
		if err := testbed.Poll(ctx, convergence, func() error { // wait until every proxy responds before measuring any of them
			return l.client.Run(ctx, "curl", "-fsSk", "-o", "/dev/null", "-H", "Host: "+host, url).Err()
		}); err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
		subjects = append(subjects, &subject{name: r.name, measure: func(ctx context.Context) ([]float64, error) {
			if err := l.forgetConnections(ctx); err != nil {
				return nil, err
			}
			before, err := l.shoal.CPUTime(r.is)
			if err != nil {
				return nil, err
			}
			requests := 0.0
			load, err := wrkFor(ctx, l.client, url, append([]string{"-H", "Host: " + host}, flags...), func(said string) ([]float64, error) {
				requests = parseCount(said)
				return parseLoad(said)
			})
			if err != nil {
				return nil, err
			}
			after, err := l.shoal.CPUTime(r.is)
			return append(load, float64((after-before)/time.Microsecond)/requests), err
		}})
	}
	if err := takeTurns(ctx, l.rounds, subjects); err != nil {
		return err
	}
	printTable(os.Stdout, fmt.Sprintf("HTTP routers, %s (%d rounds)", name, l.rounds), []string{"requests/s", "p99 ms", "CPU us/request"}, subjects)
	return nil
}

var count = regexp.MustCompile(`(\d+) requests in`)

// parseCount returns the number of requests that wrk has made.
func parseCount(said string) float64 {
	m := count.FindStringSubmatch(said)
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseFloat(m[1], 64) // parsing cannot fail, because the match contains only digits
	return n
}
