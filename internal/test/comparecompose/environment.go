package comparecompose

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/image"

	"github.com/shoal-cluster/shoal/internal/test/comparecompose/probe"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// commandTimeout is far longer than a command takes on a busy machine.
	commandTimeout = 5 * time.Minute
	// portTimeout limits a connection to a published port, whose packets a host may drop.
	portTimeout = 3 * time.Second
)

// environment is a testbed on which one of the two products runs many sequences at the same time.
type environment struct {
	bed *testbed.Bed
	// user is the host that has the projects' folders, and runs the commands.
	user *testbed.Host
	// socket is the API that the commands use.
	socket string
	// commandLine returns the program and its arguments for the arguments of a step.
	commandLine func(args []string) []string
	collector   *collector
	registry    *imageRegistry
}

// start starts the collector and the registry on the testbed's client host.
func (e *environment) start(t *testing.T) {
	t.Helper()
	listener, err := e.bed.Client().Listen("tcp", e.bed.Client().IP.String()+":0")
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	e.collector = &collector{projects: map[string]*activity{}}
	go e.collector.serve(listener)
	e.registry = startRegistry(t, e.bed.Client(), listener.Addr().String())
}

// folder returns the path of a project's folder on the user's host. No other host has that path.
func folder(s sequence) string { return "/var/lib/projects/" + s.Project }

// localPath returns the path at which this process finds a file of a project.
func (e *environment) localPath(s sequence, name string) string {
	return filepath.Join(e.user.Dir(), folder(s), name)
}

// perform makes the edits of a step, runs its command, and returns the command's result and facts.
func (e *environment) perform(ctx context.Context, s sequence, current step) (testbed.Result, facts, error) {
	if err := e.prepare(ctx, s, current); err != nil {
		return testbed.Result{}, nil, err
	}
	result := e.run(ctx, s, current)
	if result.Code < 0 {
		return result, nil, result.Err()
	}
	copied, _ := os.ReadFile(e.localPath(s, copiedFile)) // Only some commands write the file.
	return result, commandFacts(current.Output, result, string(copied)), os.RemoveAll(e.localPath(s, copiedFile))
}

func (e *environment) prepare(ctx context.Context, s sequence, current step) error {
	for name, content := range current.Files {
		path := e.localPath(s, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			return err
		}
	}
	for tag, name := range current.Push {
		if err := e.registry.push(ctx, tag, name); err != nil {
			return err
		}
	}
	if current.Pull == "" {
		return nil
	}
	for _, h := range e.bed.Hosts() {
		if err := pull(ctx, h, e.registry.address+"/"+current.Pull); err != nil {
			return err
		}
	}
	return nil
}

func pull(ctx context.Context, h *testbed.Host, name string) error {
	engine, err := h.Engine()
	if err != nil {
		return err
	}
	defer func() { _ = engine.Close() }()
	progress, err := engine.ImagePull(ctx, name, image.PullOptions{})
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, progress)
	return errors.Join(err, progress.Close())
}

func (e *environment) run(ctx context.Context, s sequence, current step) testbed.Result {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	// The variables of the test's own shell must not reach the project.
	env := []string{
		"env", "--ignore-environment", "--chdir", folder(s), "PWD=" + folder(s), "PATH=/usr/local/bin:/usr/bin:/bin", "HOME=/var/lib/projects",
		"DOCKER_HOST=unix://" + e.socket, "SHOAL_HOST=unix://" + e.socket, "REGISTRY=" + e.registry.address, "GOMAXPROCS=1",
	}
	return e.user.RunInput(ctx, strings.NewReader(current.Stdin), slices.Concat(env, current.Env, e.commandLine(current.Args))...)
}

// cleanUp removes the containers and networks of a sequence that has ended early, so that they cost nothing.
func (e *environment) cleanUp(ctx context.Context, s sequence) {
	for _, project := range []string{s.Project, s.Project + "-second"} {
		e.run(ctx, s, step{Args: []string{"compose", "-p", project, "down"}})
	}
}

// observe returns what the processes of a project and a client see now.
func (e *environment) observe(ctx context.Context, s sequence, now activity) (facts, error) {
	f := facts{}
	views := map[string][]facts{}
	reports, err := askAll(now.running, probe.Request{Names: s.Names})
	if err != nil {
		return nil, err
	}
	for i, p := range now.running {
		views[p.service] = append(views[p.service], viewOf(reports[i]))
		f[p.service+" running"] = strconv.Itoa(len(views[p.service]))
	}
	for _, hello := range now.starts {
		key := hello.Service + " starts"
		f[key] = strconv.Itoa(f.count(key) + 1)
		if hello.Final != nil && hello.Service == migrate {
			views[migrate] = append(views[migrate], viewOf(*hello.Final))
		}
	}
	for service, list := range views {
		f.add(service, list)
	}
	f.add("client", e.askPorts(ctx, s.Ports))
	return f, nil
}

// askPorts returns, for each host, the services that answer at its ports.
func (e *environment) askPorts(ctx context.Context, ports []int) (views []facts) {
	for _, h := range e.bed.Hosts() {
		view := facts{}
		for _, port := range ports {
			if peer, err := e.askPort(ctx, net.JoinHostPort(h.IP.String(), strconv.Itoa(port))); err == nil {
				view[fmt.Sprint("port ", port)] = peer.Service
			}
		}
		views = append(views, view)
	}
	return views
}

func (e *environment) askPort(ctx context.Context, address string) (probe.Peer, error) {
	ctx, cancel := context.WithTimeout(ctx, portTimeout)
	defer cancel()
	conn, err := e.bed.Client().Dial(ctx, "tcp", address)
	if err != nil {
		return probe.Peer{}, err
	}
	return probe.Identify(conn)
}

// finishStep has the observed processes write the step's number to their files, which later steps look for.
func (e *environment) finishStep(s sequence, index int, observed activity) error {
	e.collector.forgetStarts(s.Project, len(observed.starts))
	if s.Steps[index].Broken != "" {
		return nil // The two products run different processes now, and should have the same data afterwards.
	}
	_, err := askAll(observed.running, probe.Request{Write: writtenIn(index)})
	return err
}
