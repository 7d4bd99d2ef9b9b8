package engine

import (
	"context"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
)

// frozenExecError is what runc says about a container whose cgroup was frozen without the engine's knowledge.
const frozenExecError = "OCI runtime exec failed: exec failed: cannot exec in a paused container: unknown"

// commandResult is the outcome of a command in a container.
type commandResult struct {
	output string
	code   int
	takes  time.Duration
}

// runCommand interprets a command or the script of "sh -c". It knows echo, sleep, false and exit, and the separators ";"
// and "&&". A program that does not exist fails (see fileExists), and every other program succeeds without output.
func runCommand(command []string) (result commandResult) {
	if i := slices.Index(command, "-c"); i == 1 {
		command = command[2:]
	}
	for list := range strings.SplitSeq(strings.Join(command, " "), ";") {
		for statement := range strings.SplitSeq(list, "&&") {
			words := strings.Fields(statement)
			if len(words) == 0 {
				continue
			}
			argument := strings.Join(words[1:], " ")
			result.code = 0
			switch program := words[0]; {
			case program == "echo":
				result.output += argument + "\n"
			case program == "sleep":
				seconds, _ := time.ParseDuration(argument + "s") // An invalid duration takes no time.
				result.takes += seconds
			case program == "false":
				result.code = 1
			case program == "exit":
				result.code, _ = strconv.Atoi(argument) // The code is 0 without an argument.
				return result
			case !fileExists(program):
				result.output += "sh: " + program + ": not found\n"
				result.code = 127
			}
			if result.code != 0 {
				break
			}
		}
	}
	return result
}

// execution is a command of "docker exec".
type execution struct {
	container        *instance
	options          container.ExecOptions
	started, running bool
	exitCode         int
	pid              int
}

func (c *instance) checkExec() error {
	if c.process == nil {
		return conflict("container %s is not running", c.id)
	}
	if c.process.paused {
		return conflict("Container %s is paused, unpause the container before exec", c.id)
	}
	return nil
}

func (e *Engine) createExec(r *call, c *instance) (any, error) {
	x := &execution{container: c}
	if err := r.decode(&x.options); err != nil {
		return nil, err
	}
	if len(x.options.Cmd) == 0 {
		return nil, invalid("No exec command specified")
	}
	if err := c.checkExec(); err != nil {
		return nil, err
	}
	id := e.newID()
	e.execs[id] = x
	return newObject{container.ExecCreateResponse{ID: id}}, nil
}

func (e *Engine) findExec(r *call) (*execution, error) {
	x := e.execs[r.PathValue("id")]
	if x == nil || x.container.removed {
		return nil, notFound("No such exec instance: %s", r.PathValue("id"))
	}
	return x, nil
}

func (e *Engine) startExec(r *call) (any, error) {
	var options container.ExecStartOptions
	if err := r.decode(&options); err != nil {
		return nil, err
	}
	x, err := e.findExec(r)
	if err != nil {
		return nil, err
	}
	if x.started {
		return nil, conflict("exec command %s has already run", r.PathValue("id"))
	}
	if err := x.container.checkExec(); err != nil {
		return nil, err
	}
	x.started = true
	x.running = true
	p := x.container.process
	x.pid = p.pid // Commands have no process of their own.
	if options.Detach {
		go e.execute(r.life, x, p)
		return struct{}{}, nil
	}
	return hijacked(r, x.options.Tty, func(stdout io.Writer) {
		if output := e.execute(r.life, x, p); output != "" {
			_, _ = io.WriteString(stdout, output) // An error means that the client has left.
		}
	}), nil
}

// execute runs a command next to the process p, and returns the output. It takes the engine's lock.
func (e *Engine) execute(ctx context.Context, x *execution, p *process) string {
	e.mu.Lock()
	defer e.unlock()
	c, result := x.container, runCommand(x.options.Cmd)
	if c.process == p && c.isHealthCheck(x.options.Cmd) {
		result.code = c.healthResult().ExitCode
	}
	if p.cgroup.frozen() {
		result = commandResult{output: frozenExecError + "\r\n", code: 128}
	}
	timeout, cancel := context.WithTimeout(ctx, result.takes+e.vary(e.cfg.Latency))
	defer cancel()
	_ = e.await(timeout, c, func() bool { return c.process != p }) // The timeout is the normal end of the command.
	if e.awaitResponsive(ctx) != nil || c.process != p {
		result = commandResult{code: 137}
	}
	x.running = false
	x.exitCode = result.code
	return result.output
}

func (e *Engine) resizeExec(r *call) (any, error) {
	_, err := e.findExec(r)
	return struct{}{}, err
}

func (e *Engine) inspectExec(r *call) (any, error) {
	x, err := e.findExec(r)
	if err != nil {
		return nil, err
	}
	return container.ExecInspect{ExecID: r.PathValue("id"), ContainerID: x.container.id, Running: x.running, ExitCode: x.exitCode, Pid: x.pid}, nil
}
