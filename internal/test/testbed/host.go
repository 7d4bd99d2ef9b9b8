package testbed

import (
	"bytes"
	"context"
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

// Host is one simulated host of a testbed.
type Host struct {
	Name string
	IP   netip.Addr

	bed   *Bed
	index int
	pid   int    // The PID of the host's init process (PID 1 inside the host), or 0 until the host is started.
	shoal string // The path of the host's own shoal binary, or "" to use the testbed's binary.
	// The path on the real machine of the root file system with the host's programs, or "" if the host uses
	// the machine's programs.
	root string
	// supervisor is the PID of the process that boots the host's systemd, or 0 if the host has no systemd.
	supervisor int

	behind *Host     // The NAT router that the host is behind, or nil if the host is on the public network.
	slow   *slowLink // slow is nil unless this process is slowing down the host's network link.
}

// IPv6 returns the host's IPv6 address, whose last four bytes are the host's IPv4 address.
func (h *Host) IPv6() netip.Addr { return IPv6Of(h.IP) }

// IPv6Of returns the IPv6 address of the testbed host with the given IPv4 address.
func IPv6Of(v4 netip.Addr) netip.Addr {
	a, b := netip.MustParseAddr("fd00:bed::").As16(), v4.As4()
	copy(a[12:], b[:])
	return netip.AddrFrom16(a)
}

// Dir returns the directory that holds the host's private files. For example, the subdirectory run/ is
// mounted as the host's /run.
func (h *Host) Dir() string { return filepath.Join(h.bed.Dir(), h.Name) }

// file converts the path of a host's private file to the path at which the real machine sees that file.
func (h *Host) file(path string) string {
	if h.root != "" { // This host has its own root file system, whose files are visible only in the host's mount namespace.
		return filepath.Join("/proc", strconv.Itoa(h.initPID()), "root", path)
	}
	return filepath.Join(h.Dir(), path)
}

// LogDir returns the directory of the host's logs, one file per daemon.
func (h *Host) LogDir() string { return filepath.Join(h.Dir(), "log") }

// hold starts the host's init process (PID 1), which keeps the host's namespaces alive.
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
	if err := h.mountFiles(ctx); err != nil {
		return fmt.Errorf("set up the file system: %w", err)
	}
	return nil
}

// makeFiles creates the files and directories that mountFiles mounts.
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
		// Use the gateway as the name server: it runs no DNS server, so queries fail immediately. A loopback
		// address would not work, because Docker Engine would replace it with a public name server.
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
	Code   int   // The exit code, or -1 if the command did not run or was killed.
	err    error // The reason why the command did not run.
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
	cmd.Env = append(h.environment(), "PATH="+h.path(), h.raceSettings())
	cmd.Env = append(cmd.Env, h.cpuSettings(argv)...)
	if h.bed.reexec != nil && isEngine(argv) {
		cmd.Env = append(cmd.Env, "LD_AUDIT="+reexecLibrary)
	}
	cmd.WaitDelay = 5 * time.Second // Limit the wait for child processes of the command that keep its output pipes open.
	return cmd
}

// StartOn starts a command that Command prepared.
func (h *Host) StartOn(cmd *exec.Cmd) error {
	pid := h.initPID()
	if pid == 0 {
		return fmt.Errorf("host %s is not up", h.Name)
	}
	return enter(pid, allNamespaces, cmd.Start)
}

// environment returns this process's environment, without the variables that would point a Docker or shoal
// client at a daemon outside the testbed host, and without the garbage collection setting of the tests.
func (h *Host) environment() []string {
	var env []string
	for _, kv := range os.Environ() {
		name, _, _ := strings.Cut(kv, "=")
		if strings.HasPrefix(name, "DOCKER_") || strings.HasPrefix(name, "SHOAL_") || name == "PATH" || name == "GOGC" {
			continue
		}
		if name == "CI" { // Tests that give a command a terminal expect its questions.
			continue
		}
		// Unpacked Debian packages have no bytecode. Without a cache, Ansible and firewalld would be compiled at each start.
		if strings.HasPrefix(kv, "PYTHONDONTWRITEBYTECODE=") {
			continue
		}
		env = append(env, kv)
	}
	return env
}

// path returns the PATH for commands on the host. This process's own PATH is not used, because it may not
// include the sbin directories that contain dockerd.
func (h *Host) path() string {
	path := "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	engine, ok := h.bed.state.Engines[h.Name]
	if !ok {
		engine = h.bed.state.Engine
	}
	if engine != "" {
		path = engine + ":" + path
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
	root := ""
	if h.root != "" {
		root = h.file("/") // includes the programs that were installed after the boot
	}
	for _, dir := range filepath.SplitList(h.path()) {
		file := filepath.Join(dir, name)
		if info, err := os.Stat(filepath.Join(root, file)); err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			return file
		}
	}
	return name // The command was not found. Starting it then fails with an error that names the command.
}

// Run runs a command on the host and waits for it. When ctx ends, the command
// and its process group are killed.
func (h *Host) Run(ctx context.Context, argv ...string) Result {
	return h.RunInput(ctx, nil, argv...)
}

// RunInput is like Run, but passes stdin to the command's standard input.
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

// startDaemon starts a background process on the host, with its output in a log file. The process keeps
// running after the calling process exits.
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
	err   error // err is valid only after the channel ended is closed.
}

// await polls until the daemon is ready. It fails if the daemon exits or ctx is canceled first.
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
