package wireguard

import (
	"context"
	"fmt"
	"net"
	"os/signal"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/ipc"
)

// firstMTU is the device's until Set changes it.
const firstMTU = 1420

// Serve runs a WireGuard device in this process until the device is removed or ctx ends. It
// is configured over the socket of WireGuard's own tools, which thus show it like any other
// device.
func Serve(ctx context.Context, name string, complain func(format string, args ...any)) error {
	// This process outlives its parent, and the reader of its log.
	signal.Ignore(unix.SIGPIPE)
	// First: only one process can open the socket, so this fails if another serves the
	// device.
	file, err := ipc.UAPIOpen(name)
	if err != nil {
		return fmt.Errorf("open the control socket of %s: %w", name, err)
	}
	defer file.Close()
	dev, err := createTun(name, firstMTU, largePackets)
	if err != nil {
		return fmt.Errorf("make %s: %w", name, err)
	}
	wg := device.NewDevice(dev, NewBind(), &device.Logger{
		Verbosef: device.DiscardLogf,
		Errorf: func(format string, args ...any) {
			if _, err := net.InterfaceByName(name); err == nil { // its removal is the normal end
				complain(format, args...)
			}
		},
	})
	defer wg.Close()
	listener, err := ipc.UAPIListen(name, file)
	if err != nil {
		return fmt.Errorf("listen on the control socket of %s: %w", name, err)
	}
	defer listener.Close()
	failed := make(chan error, 1)
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				failed <- err
				return
			}
			go wg.IpcHandle(c)
		}
	}()
	select {
	case <-ctx.Done():
		return nil
	case <-wg.Wait(): // the interface was removed
		return nil
	case err := <-failed:
		return fmt.Errorf("control socket of %s: %w", name, err)
	}
}
