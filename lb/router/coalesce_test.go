package router

import (
	"io"
	"net"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"
)

// connectedClient returns both ends of a client's connection.
func connectedClient(t *testing.T, l net.Listener) (proxy *conn, client net.Conn) {
	t.Helper()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	accepted, err := limited{l, newConnections(1), new(proxies)}.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = accepted.Close() })
	return accepted.(*conn), client
}

func TestCoalescedFramesAreSentWithoutATimer(t *testing.T) {
	c, _ := connectedClient(t, listen(t))
	setPushMode(c, pushAfterYield)
	synctest.Test(t, func(t *testing.T) {
		for range 3 {
			if _, err := io.WriteString(c, "frame"); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			err := c.raw.Control(func(fd uintptr) {
				if unsent, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD); unsent != 0 || err != nil {
					t.Errorf("the kernel still holds %d bytes: %v", unsent, err)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestLastPacketIsSentDespiteUnreadInput(t *testing.T) {
	c, client := connectedClient(t, listen(t))
	if _, err := io.WriteString(client, "more than the proxy reads"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	setPushMode(c, pushAtClose)
	if _, err := io.WriteString(c, "answer"); err != nil {
		t.Fatal(err)
	}
	_ = c.Close()
	if got, err := io.ReadAll(client); string(got) != "answer" {
		t.Errorf("the client has read %q: %v", got, err)
	}
}
