package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	figureTasks  = 100
	serviceTasks = 20 // number of tasks per service, kept small because the engine is slow to start many containers at once
	// readEvery is the interval at which each metrics source is scraped, as Prometheus would do. readTimes is
	// the number of scrapes in one measurement.
	readEvery = 5 * time.Second
	readTimes = 6

	// cadvisor is pinned to an old version, because the Go modules of current versions do not include the
	// cAdvisor program.
	cadvisor     = "github.com/google/cadvisor@v0.36.0"
	cadvisorPort = "8089"
)

// figures compares the cost of collecting the resource usage of 100 containers from shoal's metrics, from
// "docker stats", and from cAdvisor. For processes that run anyway, only the additional usage caused by the
// queries is counted.
func figures(ctx context.Context, l *lab) (err error) {
	api, err := l.shoal.API()
	if err != nil {
		return err
	}
	defer api.Close()
	engine, err := l.shoal.Engine()
	if err != nil {
		return err
	}
	defer engine.Close()
	for i := range figureTasks / serviceTasks {
		spec := publish(webService(serviceTasks), uint32(meshPort+i))
		spec.Name += strconv.Itoa(i)
		defer func() { err = errors.Join(err, removeService(context.WithoutCancel(ctx), api, engine, spec.Name)) }()
		if err := createService(ctx, api, spec); err != nil {
			return err
		}
	}
	shoalPID, err := l.shoal.ShoalPID()
	if err != nil {
		return err
	}
	enginePID, err := l.shoal.EnginePID()
	if err != nil {
		return err
	}
	if err := pause(ctx, settling); err != nil {
		return err
	}
	fmt.Printf("\nFigures of %d containers, asked for every %s\n", figureTasks, readEvery)
	t := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "\tCPU ms/s\tRSS MB\tanswer after s\t")
	row := func(name string, pid int, read func() error) error {
		var idle reading
		if pid == shoalPID || pid == enginePID {
			if idle, err = readRegularly(ctx, pid, func() error { return nil }); err != nil {
				return err
			}
		}
		busy, err := readRegularly(ctx, pid, read)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Fprintf(t, "%s\t%.1f\t%.1f\t%.2f\t\n", name, busy.cpu-idle.cpu, busy.rss-idle.rss, busy.took.Seconds())
		return nil
	}
	client := onSocket(l.shoal.Socket())
	defer client.CloseIdleConnections()
	if err := row("shoal's /metrics", shoalPID, func() error { return scrape(client, "http://shoal/metrics") }); err != nil {
		return err
	}
	if err := row("docker stats --no-stream (the engine's part)", enginePID, func() error {
		return l.shoal.EngineDocker("stats", "--no-stream").Err()
	}); err != nil {
		return err
	}
	if err := l.cadvisor(ctx, row); err != nil {
		return err
	}
	return t.Flush()
}

// reading is the resource usage of a process, per second, while its metrics were being scraped.
type reading struct {
	cpu  float64 // CPU time in milliseconds
	rss  float64 // resident memory in MB
	took time.Duration
}

// readRegularly reads metrics at a fixed interval, and returns the resources that the given process used in
// that time.
func readRegularly(ctx context.Context, pid int, read func() error) (r reading, err error) {
	before, err := usageOf(pid)
	if err != nil {
		return r, err
	}
	start := time.Now()
	for i := range readTimes {
		asked := time.Now()
		if err := read(); err != nil {
			return r, err
		}
		r.took += time.Since(asked) / readTimes
		if err := pause(ctx, time.Until(start.Add(time.Duration(i+1)*readEvery))); err != nil {
			return r, err
		}
	}
	after, err := usageOf(pid)
	r.cpu, r.rss = milliseconds(after.all-before.all)/time.Since(start).Seconds(), after.rss
	return r, err
}

// onSocket returns an HTTP client that connects to the daemon's API on a Unix socket.
func onSocket(path string) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}}
}

func scrape(c *http.Client, url string) error {
	resp, err := c.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != http.StatusOK || strings.Count(string(body), "\n") < figureTasks) {
		err = fmt.Errorf("%s: %s with %d bytes", url, resp.Status, len(body))
	}
	return err
}

// cadvisor builds cAdvisor in a temporary directory and measures it. If cAdvisor cannot be built, its row is
// omitted and the other results are still reported.
func (l *lab) cadvisor(ctx context.Context, row func(string, int, func() error) error) error {
	dir, err := os.MkdirTemp("", "cadvisor")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := buildCadvisor(ctx, dir); err != nil {
		fmt.Printf("cAdvisor cannot be built: %v\n", err)
		return nil
	}
	// Run cAdvisor with its default settings, as if it were the only metrics collector on the host.
	run := l.shoal.Command(ctx, filepath.Join(dir, "cadvisor"), "-port", cadvisorPort)
	if err := l.shoal.StartOn(run); err != nil {
		return err
	}
	defer func() {
		_ = run.Process.Kill()
		_ = run.Wait() // the error only reports that the process was killed
	}()
	url := "http://127.0.0.1:" + cadvisorPort + "/metrics"
	if err := testbed.Poll(ctx, convergence, func() error { return scrape(l.shoal.HTTP(), url) }); err != nil {
		return fmt.Errorf("cAdvisor: %w", err)
	}
	if err := pause(ctx, settling); err != nil {
		return err
	}
	return row("cAdvisor 0.36", run.Process.Pid, func() error { return scrape(l.shoal.HTTP(), url) })
}

// buildCadvisor builds the "cadvisor" program in a directory from a patched copy of its source. The original
// source sets a flag before the flag is defined, which Go rejects since version 1.21.
func buildCadvisor(ctx context.Context, dir string) error {
	tool := func(args ...string) ([]byte, error) {
		cmd := exec.CommandContext(ctx, "go", args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOFLAGS=-mod=mod", "CGO_ENABLED=0")
		out, err := cmd.Output()
		var failed *exec.ExitError
		if errors.As(err, &failed) {
			err = fmt.Errorf("go %s: %w\n%s%s", args[0], err, out, failed.Stderr)
		}
		return out, err
	}
	said, err := tool("mod", "download", "-json", cadvisor)
	if err != nil {
		return err
	}
	var module struct{ Dir string }
	if err := json.Unmarshal(said, &module); err != nil {
		return err
	}
	if err := os.CopyFS(dir, os.DirFS(module.Dir)); err != nil {
		return err
	}
	main := filepath.Join(dir, "cadvisor.go")
	source, err := os.ReadFile(main)
	if err != nil {
		return err
	}
	source = bytes.Replace(source, []byte(`flag.Set("v", "2")`), nil, 1)
	if err := errors.Join(os.Remove(main), os.WriteFile(main, source, 0o600)); err != nil {
		return err
	}
	_, err = tool("build", "-o", "cadvisor", ".")
	return err
}
