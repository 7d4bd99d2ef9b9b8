package runner

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// endedChild is what remains of a child process.
type endedChild struct {
	state  *os.ProcessState
	cpu    time.Duration
	result []byte
	output string
	// hang is the reason why the watchdog ended the process, or empty.
	hang string
}

func (r Runner) runChild(ctx context.Context, args, env []string) (endedChild, error) {
	binary, err := filepath.Abs(r.Binary)
	if err != nil {
		return endedChild{}, err
	}
	resultReader, resultWriter, err := os.Pipe()
	if err != nil {
		return endedChild{}, err
	}
	defer resultReader.Close()

	var output tailBuffer
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env = env
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.ExtraFiles = []*os.File{resultWriter}
	cmd.SysProcAttr = sandbox()

	// The kernel sends Pdeathsig when the thread that started the process exits, so that thread has to stay.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err = cmd.Start()
	resultWriter.Close()
	if err != nil {
		return endedChild{}, fmt.Errorf("start the simulation in new namespaces: %w", err)
	}

	var ended endedChild
	var readErr error
	var group sync.WaitGroup
	exited := make(chan struct{})
	group.Go(func() { ended.result, readErr = io.ReadAll(resultReader) })
	group.Go(func() {
		limits := watchdog{cpuLimit: cmp.Or(r.CPULimit, DefaultCPULimit), stallLimit: cmp.Or(r.StallLimit, DefaultStallLimit)}
		ended.hang = limits.watch(cmd.Process, exited)
	})
	waitErr := cmd.Wait()
	close(exited)
	group.Wait()
	if err := cmp.Or(ctx.Err(), readErr); err != nil {
		return endedChild{}, err
	}
	if cmd.ProcessState == nil {
		return endedChild{}, waitErr
	}
	ended.state = cmd.ProcessState
	ended.cpu = ended.state.UserTime() + ended.state.SystemTime()
	ended.output = stripPlaybackHeaders(output.data)
	return ended, nil
}

func sandbox() *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS,
		// Only with Unshareflags does Go make all mounts private. Otherwise, the mount of the child process on /run
		// would propagate to the machine.
		Unshareflags: syscall.CLONE_NEWNS,
		Pdeathsig:    syscall.SIGKILL,
		// Ctrl-C must reach only the parent, which would otherwise report the exit of the child as a violation.
		Setpgid: true,
	}
	if os.Geteuid() != 0 {
		attr.Cloneflags |= syscall.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	return attr
}
