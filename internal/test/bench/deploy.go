package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	deployedProgram = `package main

import "net/http"

func main() {
	panic(http.ListenAndServe(":80", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte(%q)) })))
}
`
	deployedDockerfile = "FROM " + testbed.WebV1 + "\nCOPY server /server\nCMD [\"/server\"]\n"
	// deployedStack is the stack file that makes docker stack deploy create the same service as shoal deploy.
	deployedStack = `version: "3.8"
services:
  web:
    image: %s
    ports: ["%s:80"]
    deploy:
      replicas: 3
      update_config: {order: start-first, failure_action: rollback}
`
)

// deploy measures the time from changing one line of a Go program to the first response of the new version on
// three nodes. It compares shoal deploy with the combination of docker build, a registry and docker stack
// deploy. No image with a Go compiler is available in the testbed, so the program is compiled beforehand, and
// the binary is the file that changes in the build context.
func deploy(ctx context.Context, l *lab) error {
	return withMany(ctx, l, 1, 2, func(m *many) error {
		registry, err := m.bed.StartRegistry(ctx)
		if err != nil {
			return err
		}
		dir, err := os.MkdirTemp("", "shoal-bench-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		f := &folder{many: m, dir: dir, image: registry + "/deployed:latest"}
		if err := os.Mkdir(f.context(), 0o755); err != nil {
			return err
		}
		subjects := []*subject{
			{name: "shoal deploy", measure: f.measure("8081", f.withShoal)},
			{name: "docker build, push, stack deploy to shoal", measure: f.measure("8082", f.withRegistry)},
		}
		if err := takeTurns(ctx, l.rounds, subjects); err != nil {
			return err
		}
		printTable(os.Stdout, fmt.Sprintf("Time from the command to the first answer of a changed Go program, three replicas on three nodes (%d rounds)", l.rounds),
			[]string{"ms in all", "ms of building", "ms without building"}, subjects)
		return nil
	})
}

// folder holds the source directory of a program and the cluster that the program is deployed to.
type folder struct {
	*many
	dir   string
	image string // name of the image in the registry
}

func (f *folder) context() string { return filepath.Join(f.dir, "app") }

// measure returns a function that measures one deployment method. The deploy function performs the deployment
// and returns how long the image build took.
func (f *folder) measure(port string, deploy func(ctx context.Context, port string) (time.Duration, error)) func(context.Context) ([]float64, error) {
	return func(ctx context.Context) ([]float64, error) {
		version := time.Now().String()
		if err := f.compile(ctx, version); err != nil {
			return nil, err
		}
		begin := time.Now()
		building, err := deploy(ctx, port)
		if err != nil {
			return nil, err
		}
		if err := f.awaitAnswer(ctx, port, version); err != nil {
			return nil, err
		}
		all, built := since(begin), float64(building)/float64(time.Millisecond)
		return []float64{all, built, all - built}, f.awaitUpdates(ctx)
	}
}

func (f *folder) compile(ctx context.Context, version string) error {
	err := errors.Join(os.WriteFile(filepath.Join(f.dir, "main.go"), fmt.Appendf(nil, deployedProgram, version), 0o644),
		os.WriteFile(filepath.Join(f.context(), "Dockerfile"), []byte(deployedDockerfile), 0o644))
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-o", filepath.Join(f.context(), "server"), "main.go")
	cmd.Dir, cmd.Env = f.dir, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("compile the program: %w\n%s", err, out)
	}
	return nil
}

// withShoal deploys with shoal deploy and returns the build time, measured from the engine's first build step
// to its last. The time to upload the files is not included.
func (f *folder) withShoal(ctx context.Context, port string) (time.Duration, error) {
	h := f.hosts[0]
	cmd := h.Command(ctx, h.ShoalBinary(), "deploy", "--detach", "--name", "folder", "--replicas", "3", "--publish", port+":80", f.context())
	progress, err := cmd.StderrPipe()
	if err != nil {
		return 0, err
	}
	if err := h.StartOn(cmd); err != nil {
		return 0, err
	}
	var first, last time.Time
	var line string
	for lines := bufio.NewScanner(progress); lines.Scan(); {
		if line = lines.Text(); strings.HasPrefix(line, "#") {
			if last = time.Now(); first.IsZero() {
				first = last
			}
		}
	}
	if err := cmd.Wait(); err != nil {
		return 0, fmt.Errorf("shoal deploy: %w: %s", err, line)
	}
	return last.Sub(first), nil
}

func (f *folder) withRegistry(_ context.Context, port string) (time.Duration, error) {
	h, file := f.hosts[0], filepath.Join(f.dir, "stack.yml")
	if err := os.WriteFile(file, fmt.Appendf(nil, deployedStack, f.image, port), 0o644); err != nil {
		return 0, err
	}
	begin := time.Now()
	if err := h.EngineDocker("build", "-q", "-t", f.image, f.context()).Err(); err != nil {
		return 0, err
	}
	building := time.Since(begin)
	if err := h.EngineDocker("push", "-q", f.image).Err(); err != nil {
		return 0, err
	}
	return building, h.Docker("stack", "deploy", "--detach", "-c", file, "pushed").Err()
}

// awaitAnswer sends requests until the given version of the program responds. Each request uses a new
// connection, because each connection may reach a different task.
func (f *folder) awaitAnswer(ctx context.Context, port, version string) error {
	client := f.bed.Client().HTTP()
	ctx, cancel := context.WithTimeout(ctx, convergence)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+f.hosts[0].IP.String()+":"+port, nil)
	if err != nil {
		return err
	}
	for request.Close = true; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		if response, err := client.Do(request); err == nil {
			body, _ := io.ReadAll(response.Body) // a read error can be ignored, because a truncated body does not match the version
			if _ = response.Body.Close(); string(body) == version {
				return nil
			}
		}
	}
	return fmt.Errorf("the new version does not answer on port %s: %w", port, ctx.Err())
}

// awaitUpdates waits until all service updates have finished, so that one update does not affect the next
// measurement.
func (f *folder) awaitUpdates(ctx context.Context) error {
	return testbed.Poll(ctx, convergence, func() error {
		services, err := f.apis[f.hosts[0]].ServiceList(ctx, swarm.ServiceListOptions{Status: true})
		for _, s := range services {
			if s.UpdateStatus != nil && s.UpdateStatus.State != swarm.UpdateStateCompleted || s.ServiceStatus.RunningTasks != s.ServiceStatus.DesiredTasks {
				return fmt.Errorf("service %s is still updated", s.Spec.Name)
			}
		}
		return err
	})
}
