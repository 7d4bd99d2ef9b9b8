package webapp

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// Question is a request to send from a container:
//
//	get URL                  HTTP, over a new connection
//	ask HOST:PORT TEXT       UDP
//	dial HOST:PORT           TCP, to test whether the port is open
//	name NAME                DNS, for the name's IPv4 addresses
//	name6 NAME               DNS, for its IPv6 addresses
//	addr ADDRESS             DNS, for the address's names
//	spoof FROM TO:PORT TEXT  UDP with a false source address; no answer is read
type Question []string

// Reply is the result of a Question.
type Reply struct {
	Report          // set for get and ask
	Names  []string `json:"names,omitempty"` // set for name and addr; sorted
	Error  string   `json:"error,omitempty"`
}

const (
	talkTime = 2 * time.Second // the timeout of one Question
	talkers  = 8               // how many Questions are sent concurrently
)

// Talk reads a list of requests (Questions), sends them all, and writes the list of replies. Requests are
// batched because running a command in a container costs far more than a request.
func Talk(ctx context.Context, in io.Reader, out io.Writer) error {
	var questions []Question
	if err := json.NewDecoder(in).Decode(&questions); err != nil {
		return fmt.Errorf("read questions: %w", err)
	}
	replies := make([]Reply, len(questions))
	turn := make(chan struct{}, talkers)
	var all sync.WaitGroup
	for i, q := range questions {
		turn <- struct{}{}
		all.Go(func() {
			defer func() { <-turn }()
			ctx, cancel := context.WithTimeout(ctx, talkTime)
			defer cancel()
			if err := q.put(ctx, &replies[i]); err != nil {
				replies[i].Error = err.Error()
			}
		})
	}
	all.Wait()
	return json.NewEncoder(out).Encode(replies)
}

func (q Question) put(ctx context.Context, r *Reply) (err error) {
	if len(q) < 2 {
		return fmt.Errorf("no question: %q", []string(q))
	}
	var answer bytes.Buffer
	switch q[0] {
	case "get":
		err = fetch(ctx, &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, &answer, q[1])
	case "ask":
		err = Ask(ctx, &answer, q[1], q[2])
	case "dial":
		var c net.Conn
		if c, err = new(net.Dialer).DialContext(ctx, "tcp4", q[1]); err == nil {
			return c.Close()
		}
	case "name":
		r.Names, err = addresses(ctx, "ip4", q[1])
	case "name6":
		r.Names, err = addresses(ctx, "ip6", q[1])
	case "addr":
		r.Names, err = net.DefaultResolver.LookupAddr(ctx, q[1])
		slices.Sort(r.Names)
	case "spoof":
		return spoof(q[1], q[2], q[3])
	default:
		err = errors.New("unknown question " + q[0])
	}
	if err != nil || answer.Len() == 0 {
		return err
	}
	return json.Unmarshal(answer.Bytes(), &r.Report)
}

// addresses resolves a name to its IP addresses in one family, "ip4" or "ip6".
func addresses(ctx context.Context, family, name string) (out []string, err error) {
	found, err := net.DefaultResolver.LookupNetIP(ctx, family, name)
	for _, a := range found {
		out = append(out, a.Unmap().String())
	}
	slices.Sort(out)
	return out, err
}
