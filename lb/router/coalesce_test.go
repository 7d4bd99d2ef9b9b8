package router

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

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
			if c.batch.data.Load() != nil {
				t.Error("the proxy still holds the frame")
			}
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

func TestBatchesKeepTheOrderOfWrites(t *testing.T) {
	c, client := connectedClient(t, listen(t))
	setPushMode(c, pushAfterYield)
	sent := make([]byte, 8<<20)
	_, _ = rand.Read(sent)
	written := make(chan error, 1)
	go func() {
		var err error
		sizes := []int{9, 0, maxBatch + 1, 1000, maxBatch, 1, maxBatch - 1}
		for i, rest := 0, bytes.NewBuffer(sent); rest.Len() > 0 && err == nil; i++ {
			_, err = c.Write(rest.Next(sizes[i%len(sizes)]))
		}
		written <- errors.Join(err, c.Close())
	}()
	got, err := io.ReadAll(client)
	if err := errors.Join(err, <-written); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d of %d bytes have arrived, or they differ: %v", len(got), len(sent), err)
	}
}

// TestSlowClientGetsTheLastBatch checks that a client that does not read blocks the writer, and still gets all accepted
// bytes after Close.
func TestSlowClientGetsTheLastBatch(t *testing.T) {
	c, client := connectedClient(t, listen(t))
	setPushMode(c, pushAfterYield)
	err := errors.Join(c.SetWriteBuffer(64<<10), c.SetWriteDeadline(time.Now().Add(200*time.Millisecond)))
	accepted, frame := 0, make([]byte, 1000)
	for err == nil && accepted < 64<<20 {
		var n int
		n, err = c.Write(frame)
		accepted += n
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("after %d bytes: %v", accepted, err)
	}
	_ = c.Close()
	if got, err := io.ReadAll(client); len(got) != accepted || err != nil {
		t.Errorf("%d of %d bytes have arrived: %v", len(got), accepted, err)
	}
	eventually(t, "the connection is released", func() bool { return !c.of.any() })
}
