package daemon

import (
	"bytes"
	"cmp"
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
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/httpapi"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

// Git commits are fetched and deployed in separate processes; see service/stacks/gitapi/DESIGN.md. Each process
// reads its request from stdin, and writes its response to stdout.

const (
	// commitSocket is the name of the API socket that is placed next to a commit's files.
	commitSocket = "api.sock"
	nobody       = 65534
	// commitMemory is the memory limit of each process that fetches or deploys a commit.
	commitMemory = 2 << 30
	// commitGrace is how long a canceled deployment process has to exit before it is killed.
	commitGrace = 3 * time.Second
)

// runSelf is the SelfRunner of a real host. It runs the currently running executable, even if the file has
// since been replaced on disk.
func runSelf(ctx context.Context, stdin io.Reader, stdout, stderr io.Writer, args ...string) error {
	cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
	cmd.Args[0], cmd.Stdin, cmd.Stdout, cmd.Stderr = "shoal", stdin, stdout, stderr
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, commitGrace
	// Ctrl-C must reach only the daemon, not this child process. After a restart, the daemon finishes the
	// interrupted git deployment.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd.Run()
}

// ask runs a subcommand of "shoal system" that reads a JSON request and writes a JSON response.
func (run SelfRunner) ask(ctx context.Context, request, answer any, stderr io.Writer, args ...string) error {
	in, err := json.Marshal(request)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	if err := run(ctx, bytes.NewReader(in), &out, stderr, append([]string{"system"}, args...)...); err != nil {
		return err
	}
	return json.Unmarshal(out.Bytes(), answer)
}

// repositories implements control.Repositories.
type repositories struct{ run SelfRunner }

func (r repositories) Fetch(ctx context.Context, f api.GitFetch) (found api.GitCommit, err error) {
	var said bytes.Buffer
	if f.Dir != "" {
		// restrict the parent directory, because the files below it are world-readable
		if err := os.MkdirAll(filepath.Dir(filepath.Dir(f.Dir)), 0o700); err != nil {
			return found, err
		}
	}
	err = r.run.ask(ctx, f, &found, &said, "fetch")
	why, _, _ := strings.Cut(said.String(), "\n")
	switch {
	case err != nil && ctx.Err() != nil:
		err = errors.New("the git server did not respond in time")
	case err != nil:
		err = errors.New(cmp.Or(why[:min(len(why), 500)], err.Error()))
	}
	return found, err
}

// FetchCommit is the main function of the child process that repositories.Fetch starts.
func FetchCommit(ctx context.Context, f api.GitFetch) (api.GitCommit, error) {
	if err := limitProcess(); err != nil {
		return api.GitCommit{}, err
	}
	syscall.Umask(0o022)
	return git.Fetch(ctx, f)
}

func limitProcess() error {
	// The child process must not inherit the daemon's protection from the OOM killer. The error is ignored,
	// because /proc does not allow this write on every system.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("500"), 0)
	return os.NewSyscallError("set the memory limit", unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: commitMemory, Max: commitMemory}))
}

// deployCommit starts a process that deploys the files in a directory, and serves that process's API requests
// with the permissions of the given caller.
func (h *host) deployCommit(ctx context.Context, dir string, job api.GitJob, as access.Caller, out io.Writer) api.GitResult {
	l, err := listenIn(dir, commitSocket)
	if err != nil {
		return api.GitResult{ExitCode: 1, Error: "open a socket for the deployment: " + err.Error()}
	}
	// keep serving after cancellation, so that the process can make its final requests
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	served := make(chan error, 1)
	go func() { served <- httpapi.Serve(serving, l, h.apiFor(as), h.log) }()
	var result api.GitResult
	if err := h.platform.RunSelf.ask(ctx, job, &result, out, "deploy", dir); err != nil {
		result = api.GitResult{ExitCode: 1, Error: "the deployment process exited without a result: " + cmp.Or(ctx.Err(), err).Error(), Began: true}
	}
	stop()
	if err := <-served; err != nil {
		h.log.Warn("cannot serve the API for the deployment of a git commit", zap.Error(err))
	}
	return result
}

// apiFor returns the API as it answers a caller.
func (h *host) apiFor(caller access.Caller) http.Handler { return httpapi.OnBehalf(h.api, caller) }

// listenIn listens on a socket in a directory, even if the directory's path is too long for a Unix
// socket. Any user who can enter the directory can connect.
func listenIn(dir, name string) (net.Listener, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), name)})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // the path has a file descriptor number, which will be reused for another file
	if err := os.Chmod(filepath.Join(dir, name), 0o666); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// EnterCommit sandboxes this process, so that it can access only the directory that deployCommit prepared. It
// changes the working directory to the commit's files, and returns the address of the API.
func EnterCommit(dir string) (host string, err error) {
	os.Clearenv()
	for _, step := range []func() error{
		limitProcess,
		func() error { return os.NewSyscallError("chroot", syscall.Chroot(dir)) },
		func() error { return os.Chdir("/" + gitapi.Files) },
		func() error { return os.NewSyscallError("setgroups", syscall.Setgroups(nil)) },
		func() error { return os.NewSyscallError("setgid", syscall.Setgid(nobody)) },
		func() error { return os.NewSyscallError("setuid", syscall.Setuid(nobody)) },
	} {
		if err := step(); err != nil {
			return "", err
		}
	}
	return "unix:///" + commitSocket, nil
}
