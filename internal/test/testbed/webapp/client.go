package webapp

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// askTime is the timeout of a request from inside a container. It is short because many tests expect no response.
const askTime = 3 * time.Second

// waitTime is the timeout of a request to a server that has to start first.
const waitTime = 2 * time.Minute

// Get fetches a server's report and writes it to out as JSON.
func Get(ctx context.Context, out io.Writer, url string) error {
	return getWithin(ctx, askTime, out, url)
}

// Wait is like Get, but has a longer timeout for a server that has to start first.
func Wait(ctx context.Context, out io.Writer, url string) error {
	return getWithin(ctx, waitTime, out, url)
}

func getWithin(ctx context.Context, limit time.Duration, out io.Writer, url string) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return fetch(ctx, http.DefaultClient, out, url)
}

func fetch(ctx context.Context, c *http.Client, out io.Writer, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", "application/json")
	resp, err := c.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	_, err = io.Copy(out, resp.Body)
	return err
}

// Ask sends a datagram and writes the answer to out.
func Ask(ctx context.Context, out io.Writer, address, text string) error {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "udp4", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, text); err != nil {
		return err
	}
	buf := make([]byte, 64<<10)
	n, err := conn.Read(buf)
	if err != nil {
		return err
	}
	_, err = out.Write(buf[:n])
	return err
}
