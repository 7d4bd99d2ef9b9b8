package vm

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

var (
	//go:embed root.sh
	rootScript string
	//go:embed kernel.sh
	kernelScript string
	//go:embed initrd.sh
	initrdScript string
)

// These are the IP addresses at the two ends of the guest's only link, a tap device of the peer.
const (
	GuestIP = "192.168.77.1"
	PeerIP  = "192.168.77.2"

	prefixLength = "/30"
	tapDevice    = "vm0"
)

// Timeout limits a boot, and each command. It is long enough for emulation on a busy machine.
const Timeout = 5 * time.Minute

// ErrBootHangs means that the guest did not get as far as taking commands. shoal has not run in such a boot,
// because its unit starts later.
var ErrBootHangs = errors.New("the guest hangs before shoal starts")

// Config describes a guest.
type Config struct {
	Kernel Kernel
	// Peer is the testbed host on which qemu runs, and the only host that the guest can reach. It must have
	// the test images.
	Peer   *testbed.Host
	Dir    string // Dir is an empty directory for the guest's disk.
	Source string // Source is the root directory of the repository.
	Shoal  string // Shoal is the path of the binary to install.
}

// Guest is a virtual machine. It is removed with the testbed of its peer.
type Guest struct {
	cfg       Config
	kernelDir string

	qemu *exec.Cmd
	// exited is closed when qemu has exited.
	exited chan struct{}
	shell  *shell
}

// New creates a guest's disk and network link, but does not boot the guest. The first call for a kernel
// downloads packages. The guest has the test images in the file /images.tar.
func New(ctx context.Context, cfg Config) (*Guest, error) {
	if runtime.GOARCH != "amd64" {
		return nil, fmt.Errorf("guests run this machine's programs, and need amd64, not %s", runtime.GOARCH)
	}
	root, err := cached(ctx, "root", rootScript)
	if err != nil {
		return nil, err
	}
	kernel, err := cached(ctx, cfg.Kernel.Release, kernelScript, cfg.Kernel.Release)
	if err != nil {
		return nil, err
	}
	images := filepath.Join(cfg.Dir, "images.tar")
	if err := cfg.Peer.EngineDocker("save", "--output", images, testbed.WebV1, testbed.WebV2).Err(); err != nil {
		return nil, err
	}
	if err := runScript(ctx, initrdScript, cfg.Dir, root, kernel, cfg.Source, cfg.Shoal, images, GuestIP+prefixLength); err != nil {
		return nil, fmt.Errorf("make the initial RAM disk: %w", err)
	}
	const link = `ip tuntap add "$0" mode tap; ip address add "$1" dev "$0"; ip link set "$0" up`
	if err := cfg.Peer.Run(ctx, "/bin/sh", "-euc", link, tapDevice, PeerIP+prefixLength).Err(); err != nil {
		return nil, err
	}
	return &Guest{cfg: cfg, kernelDir: kernel}, nil
}

// Socket returns the path of the socket on which the guest takes commands, one per line.
func (g *Guest) Socket() string { return filepath.Join(g.cfg.Dir, "commands.sock") }

// arguments returns the command line of qemu.
func (g *Guest) arguments() []string {
	// Without mitigations and random addresses, the emulator can reuse more of the code that it has translated.
	const kernelOptions = "console=ttyS0 panic=-1 net.ifnames=0 mitigations=off norandmaps"
	// The testbed prints and saves the logs in this directory if the test fails.
	console := filepath.Join(g.cfg.Peer.LogDir(), "guest-console.log")
	return []string{
		"qemu-system-x86_64", "-nodefaults", "-no-reboot", "-display", "none",
		"-accel", "tcg", "-cpu", "qemu64", "-smp", "1", "-m", "1536",
		"-kernel", filepath.Join(g.kernelDir, "vmlinuz"), "-initrd", filepath.Join(g.cfg.Dir, "initrd"), "-append", kernelOptions,
		"-drive", "if=virtio,format=qcow2,cache=writeback,file=" + filepath.Join(g.cfg.Dir, "disk"),
		"-drive", "if=virtio,format=raw,readonly=on,file=" + filepath.Join(g.kernelDir, "modules"),
		"-device", "virtio-rng-pci",
		"-netdev", "tap,id=link,script=no,downscript=no,ifname=" + tapDevice, "-device", "virtio-net-pci,netdev=link,romfile=",
		"-chardev", "file,id=console,append=on,path=" + console, "-serial", "chardev:console",
		// qemu waits for the connection before it starts the guest, so no output is lost.
		"-chardev", "socket,id=commands,server=on,wait=on,path=" + g.Socket(), "-serial", "chardev:commands",
	}
}

// Boot starts the guest, and waits until shoal and the engine have started.
func (g *Guest) Boot(ctx context.Context) error {
	var output bytes.Buffer
	// qemu keeps running after ctx is canceled, so that a failed test can still read the guest's logs.
	qemu := g.cfg.Peer.Command(context.WithoutCancel(ctx), g.arguments()...)
	qemu.Stdout, qemu.Stderr = &output, &output
	if err := g.cfg.Peer.StartOn(qemu); err != nil {
		return fmt.Errorf("start qemu: %w", err)
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = qemu.Wait() // qemu only exits with an error, which its output describes, or when it is killed.
	}()
	g.qemu, g.exited = qemu, exited

	if err := g.connect(ctx); err != nil {
		g.CutPower()
		return fmt.Errorf("boot Linux %s: %w\n%s", g.cfg.Kernel.Version, err, &output)
	}
	// This command does not start the units: it must fail if they did not start automatically.
	_, err := g.Run("systemctl is-system-running --wait; systemctl is-active docker && systemctl is-active shoal")
	return err
}

// connect connects to qemu's socket, and waits until the guest takes commands.
func (g *Guest) connect(ctx context.Context) error {
	for {
		if conn, err := net.Dial("unix", g.Socket()); err == nil {
			g.shell = newShell(conn)
			_, err := g.shell.answer()
			if errors.Is(err, os.ErrDeadlineExceeded) {
				return ErrBootHangs
			}
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-g.exited:
			return errors.New("qemu exited")
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Run runs one line of shell commands in the guest, and returns its output without surrounding white space.
func (g *Guest) Run(line string) (string, error) {
	if g.shell == nil {
		return "", fmt.Errorf("%s: not connected to the guest", line)
	}
	return g.shell.run(line)
}

// Disconnect frees Socket for another client. The guest keeps running.
func (g *Guest) Disconnect() {
	if g.shell != nil {
		_ = g.shell.conn.Close()
		g.shell = nil
	}
}

// CutPower kills qemu, so that the guest loses all data that it has not written to its disk. It does nothing
// if the guest is not running.
func (g *Guest) CutPower() {
	if g.qemu == nil {
		return
	}
	_ = g.qemu.Process.Kill() // qemu may have exited already.
	<-g.exited
	g.qemu = nil
	g.Disconnect()
}
