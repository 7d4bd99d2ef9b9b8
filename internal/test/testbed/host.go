package testbed

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Host is one host of a bed.
type Host struct {
	Name string
	IP   netip.Addr

	bed   *Bed
	index int
	pid   int    // process 1 of the host, 0 until it is started
	shoal string // the host's own binary, "" for the bed's
	root  string // where this machine sees the host's programs, "" if they are its own

	behind *Host     // its router, nil on the public network
	slow   *slowLink // nil unless this process slows its link
}

// IPv6 returns the host's IPv6 address, which ends in the IPv4 one.
func (h *Host) IPv6() netip.Addr { return IPv6Of(h.IP) }

// IPv6Of returns the IPv6 address of the host that has an IPv4 address.
func IPv6Of(v4 netip.Addr) netip.Addr {
	a, b := netip.MustParseAddr("fd00:bed::").As16(), v4.As4()
	copy(a[12:], b[:])
	return netip.AddrFrom16(a)
}

//go:embed hostfs.sh
var hostfsScript string

// Dir returns the directory of the host's own files: run/ is its /run, and so
// on.
func (h *Host) Dir() string { return filepath.Join(h.bed.Dir(), h.Name) }

// file returns where this machine sees a file that is the host's own.
func (h *Host) file(path string) string {
	if h.root != "" { // a system, whose files are in its own mounts
		return filepath.Join("/proc", strconv.Itoa(h.pid), "root", path)
	}
	return filepath.Join(h.Dir(), path)
}

// LogDir returns the directory of the host's logs, one file per daemon.
func (h *Host) LogDir() string { return filepath.Join(h.Dir(), "log") }

// hold starts the host's process 1.
func (h *Host) hold() error {
	pid, err := startHolder(h.bed.Dir(), h.Name)
	h.pid = pid
	return err
}

// make creates the host, without any daemons.
func (h *Host) make(ctx context.Context) error {
	if err := h.makeFiles(); err != nil {
		return err
	}
	if err := h.hold(); err != nil {
		return err
	}
	if err := h.connect(); err != nil {
		return err
	}
	res := h.Run(ctx, "/bin/sh", "-c", hostfsScript, "hostfs", h.Dir(), h.Name, h.bed.Dir(), filepath.Dir(h.bed.state.Shoal))
	if res.Err() != nil {
		return fmt.Errorf("set up the file system: %w", res.Err())
	}
	return nil
}

// makeFiles creates the files and directories that hostfs.sh mounts.
func (h *Host) makeFiles() error {
	for _, d := range []string{"log", "sys", "run/docker/plugins", "run/lock", "etc/docker", "var/lib/docker", "var/lib/shoal"} {
		if err := os.MkdirAll(filepath.Join(h.Dir(), d), 0o755); err != nil {
			return err
		}
	}
	var hosts strings.Builder
	hosts.WriteString("127.0.0.1 localhost\n")
	for _, other := range append([]*Host{h.bed.client}, h.bed.hosts...) {
		fmt.Fprintf(&hosts, "%s %s\n", other.IP, other.Name)
	}
	for name, content := range map[string]string{
		"etc/hosts":    hosts.String(),
		"etc/hostname": h.Name + "\n",
		// The gateway has no name server and refuses queries at once. The
		// address must not be a loopback one: an engine would replace that with
		// a public name server.
		"etc/resolv.conf":        fmt.Sprintf("nameserver %s\noptions attempts:1 timeout:1\n", h.bed.ground.IP),
		"etc/docker/daemon.json": h.engineConfig(),
	} {
		if err := os.WriteFile(filepath.Join(h.Dir(), name), []byte(content), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// Result is the result of a command.
type Result struct {
	Args   []string
	Stdout string
	Stderr string
	Code   int   // -1 if it did not run or was killed
	err    error // why it did not run
}

// Err returns nil if the command succeeded, and otherwise an error with its
// exit code and output.
func (r Result) Err() error {
	switch {
	case r.err != nil:
		return fmt.Errorf("%s: %w\n%s%s", strings.Join(r.Args, " "), r.err, r.Stdout, r.Stderr)
	case r.Code != 0:
		return fmt.Errorf("%s: exit code %d\n%s%s", strings.Join(r.Args, " "), r.Code, r.Stdout, r.Stderr)
	}
	return nil
}

// Command prepares a command that StartOn runs on the host. It sees the host's
// network, processes and files: default paths such as /run/shoal.sock and
// /var/lib/shoal are the host's own.
func (h *Host) Command(ctx context.Context, argv ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, h.find(argv[0]), argv[1:]...)
	cmd.Args[0] = argv[0]
	cmd.Env = append(h.environment(), "PATH="+h.path())
	if h.bed.lateGC && !isShoal(argv) { // tests measure the daemon's memory
		cmd.Env = append(cmd.Env, lateGC)
	}
	if h.bed.reexec != nil && isEngine(argv) {
		cmd.Env = append(cmd.Env, "LD_AUDIT="+reexecLibrary)
	}
	cmd.WaitDelay = 5 * time.Second // for grandchildren that keep the output open
	return cmd
}

// StartOn starts a command that Command prepared.
func (h *Host) StartOn(cmd *exec.Cmd) error {
	if h.pid == 0 {
		return fmt.Errorf("host %s is not up", h.Name)
	}
	return enter(h.pid, allNamespaces, cmd.Start)
}

// environment returns this process's environment, without variables that would
// direct a client to other daemons than the host's.
func (h *Host) environment() []string {
	var env []string
	for _, kv := range os.Environ() {
		if strings.HasPrefix(kv, "DOCKER_") || strings.HasPrefix(kv, "SHOAL_") || strings.HasPrefix(kv, "PATH=") {
			continue
		}
		env = append(env, kv)
	}
	return env
}

// path returns the host's PATH. This process's PATH may lack the sbin
// directories, which contain the engine.
func (h *Host) path() string {
	path := "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	if h.bed.state.Engine != "" {
		path = h.bed.state.Engine + ":" + path
	}
	if shoal := h.ShoalBinary(); shoal != "" {
		path = filepath.Dir(shoal) + ":" + path
	}
	return path
}

// find looks up a command in the host's PATH.
func (h *Host) find(name string) string {
	if strings.Contains(name, "/") {
		return name
	}
	for _, dir := range filepath.SplitList(h.path()) {
		file := filepath.Join(dir, name)
		if info, err := os.Stat(filepath.Join(h.root, file)); err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			return file
		}
	}
	return name // the start then fails with an error that names it
}

// Run runs a command on the host and waits for it. When ctx ends, the command
// and its process group are killed.
func (h *Host) Run(ctx context.Context, argv ...string) Result {
	return h.RunInput(ctx, nil, argv...)
}

// RunInput is Run with input for the command.
func (h *Host) RunInput(ctx context.Context, stdin io.Reader, argv ...string) Result {
	var stdout, stderr bytes.Buffer
	cmd := h.Command(ctx, argv...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, &stdout, &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGKILL) }
	err := h.StartOn(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	res := Result{Args: argv, Stdout: stdout.String(), Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode()}
	if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) || !exit.Exited() || ctx.Err() != nil {
		res.err = err
	}
	return res
}

// startDaemon starts a process that outlives this one and writes its output to
// a log file.
func (h *Host) startDaemon(log string, argv ...string) (*daemon, error) {
	f, err := os.OpenFile(filepath.Join(h.LogDir(), log), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	cmd := h.Command(context.Background(), argv...)
	cmd.Cancel = nil
	cmd.Stdout, cmd.Stderr = f, f
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := h.StartOn(cmd); err != nil {
		return nil, fmt.Errorf("start %s on %s: %w", argv[0], h.Name, err)
	}
	d := &daemon{host: h, log: log, pid: cmd.Process.Pid, ended: make(chan struct{})}
	go func() {
		defer close(d.ended)
		d.err = cmd.Wait()
	}()
	return d, nil
}

// daemon is a background process of a host that this process started.
type daemon struct {
	host  *Host
	log   string
	pid   int
	ended chan struct{}
	err   error // after ended
}

// await polls until the daemon is ready. It fails if the daemon or ctx ends
// first.
func (d *daemon) await(ctx context.Context, ready func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		select {
		case <-d.ended:
			cancel(fmt.Errorf("it ended: %w", d.err))
		case <-stop:
		}
	}()
	err := poll(ctx, 10*time.Millisecond, func() error { return ready(ctx) })
	if err != nil {
		return fmt.Errorf("%w (%w); end of %s:\n%s", err, context.Cause(ctx), d.log, tail(filepath.Join(d.host.LogDir(), d.log), 20))
	}
	return nil
}
