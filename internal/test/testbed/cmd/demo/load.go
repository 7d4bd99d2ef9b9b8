package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"shoal/internal/test/testbed"
)

const (
	// askEvery is the interval between requests.
	askEvery = 20 * time.Millisecond
	// answerTime is the timeout of a request.
	answerTime = 2 * time.Second
)

// load sends HTTP requests from the external client to several hosts in turn. The rate is constant, so a slow
// response does not delay other requests.
type load struct {
	client *http.Client
	stop   context.CancelFunc
	done   chan struct{} // done is closed when no more requests will be started.
	pages  sync.WaitGroup

	mu         sync.Mutex
	asked      int
	unanswered int
	slowest    time.Duration // The longest response time among the requests that were answered.
}

func (s *story) startLoad(ctx context.Context, hosts []*testbed.Host) *load {
	ctx, stop := context.WithCancel(ctx)
	l := &load{client: s.bed.Client().HTTP(), stop: stop, done: make(chan struct{})}
	l.client.Timeout = answerTime
	go l.run(ctx, hosts)
	return l
}

func (l *load) run(ctx context.Context, hosts []*testbed.Host) {
	defer close(l.done)
	tick := time.NewTicker(askEvery)
	defer tick.Stop()
	for i := 0; ; i++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		url := "http://" + net.JoinHostPort(hosts[i%len(hosts)].IP.String(), port) + "/"
		l.pages.Go(func() { l.ask(url) })
	}
}

func (l *load) ask(url string) {
	begin := time.Now()
	resp, err := l.client.Get(url)
	if err == nil {
		err = resp.Body.Close()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.asked++
	if err != nil {
		l.unanswered++
	} else {
		l.slowest = max(l.slowest, time.Since(begin))
	}
}

// end stops new requests, waits for running ones, and returns a summary.
func (l *load) end() string {
	l.stop()
	<-l.done
	l.pages.Wait()
	return fmt.Sprintf("%d pages were asked for meanwhile: %d without an answer, the slowest took %s",
		l.asked, l.unanswered, l.slowest.Round(time.Millisecond))
}
