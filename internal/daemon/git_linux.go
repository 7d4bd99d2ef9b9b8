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
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/git"
	"shoal/internal/httpapi"
	"shoal/service/gitapi"
)

// Commits are fetched and deployed by processes of their own: see service/gitapi/DESIGN.md. Each reads its request
// from stdin, and writes its answer to stdout.

const (
	// commitSocket is the API's socket, beside the files of a commit.
	commitSocket = "api.sock"
	nobody       = 65534
	// commitMemory limits each process.
	commitMemory = 2 << 30
	// commitGrace is how long a deployment may take to end.
	commitGrace = 3 * time.Second
)

// runOwn runs a command of this very program, even if its file was replaced since.
func runOwn(ctx context.Context, request, answer any, stderr io.Writer, args ...string) error {
	in, err := json.Marshal(request)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, "/proc/self/exe", append([]string{"system"}, args...)...)
	cmd.Args[0], cmd.Stdin, cmd.Stdout, cmd.Stderr = "shoal", bytes.NewReader(in), &out, stderr
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, commitGrace
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for the daemon, whose successor finishes the work
	if err := cmd.Run(); err != nil {
		return err
	}
	return json.Unmarshal(out.Bytes(), answer)
}

// repositories implements control.Repositories.
type repositories struct{}

func (repositories) Fetch(ctx context.Context, f api.GitFetch) (found api.GitCommit, err error) {
	var said bytes.Buffer
	if f.Dir != "" {
		if err := os.MkdirAll(filepath.Dir(filepath.Dir(f.Dir)), 0o700); err != nil { // what is below is for everybody to read
			return found, err
		}
	}
	err = runOwn(ctx, f, &found, &said, "fetch")
	why, _, _ := strings.Cut(said.String(), "\n")
	switch {
	case err != nil && ctx.Err() != nil:
		err = errors.New("the server does not answer in time")
	case err != nil:
		err = errors.New(cmp.Or(why[:min(len(why), 500)], err.Error()))
	}
	return found, err
}

// FetchCommit is the process of repositories.Fetch.
func FetchCommit(ctx context.Context, f api.GitFetch) (api.GitCommit, error) {
	if err := limitProcess(); err != nil {
		return api.GitCommit{}, err
	}
	syscall.Umask(0o022)
	return git.Fetch(ctx, f)
}

func limitProcess() error {
	// It must not inherit the daemon's protection. Not every /proc lets it say so.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("500"), 0)
	return os.NewSyscallError("limit the memory", unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: commitMemory, Max: commitMemory}))
}

// deployCommit has a process deploy the files in a directory, and answers its requests as those of a caller.
func (h *host) deployCommit(ctx context.Context, dir string, job api.GitJob, as access.Caller, out io.Writer) api.GitResult {
	l, err := listenIn(dir)
	if err != nil {
		return api.GitResult{ExitCode: 1, Error: "open a socket for the deployment: " + err.Error()}
	}
	serving, stop := context.WithCancel(context.WithoutCancel(ctx)) // the process has its last words
	served := make(chan error, 1)
	go func() { served <- httpapi.Serve(serving, l, httpapi.OnBehalf(h.api, as), h.log) }()
	var result api.GitResult
	if err := runOwn(ctx, job, &result, out, "deploy", dir); err != nil {
		result = api.GitResult{ExitCode: 1, Error: "the deployment has ended without a result: " + cmp.Or(ctx.Err(), err).Error(), Began: true}
	}
	stop()
	if err := <-served; err != nil {
		h.log.Warn("cannot answer the deployment of a commit", zap.Error(err))
	}
	return result
}

// listenIn opens commitSocket for everybody who gets into a directory, however long its path is.
func listenIn(dir string) (net.Listener, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), commitSocket)})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // the number will be another file's
	if err := os.Chmod(filepath.Join(dir, commitSocket), 0o666); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// EnterCommit leaves this process with nothing of the machine but a directory of deployCommit. It changes to the
// commit's files, and returns the address of the API.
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
