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

// firstMTU is the initial MTU of the device, until Set changes it.
const firstMTU = 1420

// Serve runs a userspace WireGuard device in this process until the device is removed or ctx is canceled. The
// device is configured over the standard WireGuard control socket, so WireGuard's own tools show it like any
// other device.
func Serve(ctx context.Context, name string, complain func(format string, args ...any)) error {
	// This process outlives its parent and the process that reads its log output.
	signal.Ignore(unix.SIGPIPE)
	// Open the control socket first. Only one process can open it, so this fails if another process is
	// already running the device.
	file, err := ipc.UAPIOpen(name)
	if err != nil {
		return fmt.Errorf("open the control socket of %s: %w", name, err)
	}
	defer file.Close()
	dev, err := createTun(name, firstMTU, largePackets)
	if err != nil {
		return fmt.Errorf("create interface %s: %w", name, err)
	}
	wg := device.NewDevice(dev, NewBind(), &device.Logger{
		Verbosef: device.DiscardLogf,
		Errorf: func(format string, args ...any) {
			// Do not log errors after the interface has been removed, which is the normal way to stop.
			if _, err := net.InterfaceByName(name); err == nil {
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
	case <-wg.Wait(): // The interface was removed.
		return nil
	case err := <-failed:
		return fmt.Errorf("control socket of %s: %w", name, err)
	}
}
